# An image with botocore, and the path of Python in it.
image: ""
python: ""
role: ""
replicas: 3
