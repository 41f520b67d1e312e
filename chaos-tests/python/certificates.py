"""Creates TLS certificates."""

import datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization


def certificate(key):
    """Returns a self-signed certificate for `localhost` and its key, in PEM."""
    name, now = x509.Name.from_rfc4514_string("CN=localhost"), datetime.datetime.now(datetime.timezone.utc)
    day = datetime.timedelta(days=1)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), now - day, now + day)
    signed = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), False).sign(key, hashes.SHA256())
    pem, traditional = serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL
    return {"Certificate": signed.public_bytes(pem), "PrivateKey": key.private_bytes(pem, traditional, serialization.NoEncryption())}
