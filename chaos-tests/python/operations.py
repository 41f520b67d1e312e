"""Calls every supported ECS operation through boto3 at least once. The other scripts test the semantics."""

import datetime
import uuid

import botocore.exceptions
from ecs_client import ecs, register, tasks, until, wait

called = set()
ecs.meta.events.register("after-call.ecs.*", lambda model, **_: called.add(model.name))


def assert_rejected(code, call, **arguments):
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == code, error
    else:
        raise AssertionError(f"expected {code}")


def clusters():
    arn = ecs.create_cluster(clusterName="blue", tags=[{"key": "team", "value": "sails"}])["cluster"]["clusterArn"]
    ecs.tag_resource(resourceArn=arn, tags=[{"key": "mast", "value": "three"}])
    ecs.untag_resource(resourceArn=arn, tagKeys=["team"])
    assert ecs.list_tags_for_resource(resourceArn=arn)["tags"] == [{"key": "mast", "value": "three"}]
    ecs.update_cluster(cluster="blue", settings=[{"name": "containerInsights", "value": "enabled"}])
    changed = ecs.update_cluster_settings(cluster="blue", settings=[{"name": "containerInsights", "value": "disabled"}])
    assert changed["cluster"]["settings"] == [{"name": "containerInsights", "value": "disabled"}], changed
    assert arn in ecs.list_clusters()["clusterArns"]
    assert ecs.describe_clusters(clusters=["blue"])["clusters"][0]["status"] == "ACTIVE"
    assert ecs.delete_cluster(cluster="blue")["cluster"]["status"] == "INACTIVE"


def settings():
    ecs.put_account_setting_default(name="tagResourceAuthorization", value="off")
    ecs.put_account_setting(name="tagResourceAuthorization", value="off")
    stored = ecs.list_account_settings(name="tagResourceAuthorization", effectiveSettings=True)["settings"]
    assert stored[0]["value"] == "off", stored
    ecs.delete_account_setting(name="tagResourceAuthorization")


def capacity():
    group = "arn:aws:autoscaling:us-east-1:000000000000:autoScalingGroup:1:autoScalingGroupName/spare"
    ecs.create_capacity_provider(name="spare", autoScalingGroupProvider={"autoScalingGroupArn": group})
    ecs.update_capacity_provider(
        name="spare", autoScalingGroupProvider={"managedScaling": {"status": "DISABLED", "targetCapacity": 90}}
    )
    ecs.put_cluster_capacity_providers(
        cluster="default", capacityProviders=["spare"], defaultCapacityProviderStrategy=[]
    )
    (found,) = ecs.describe_capacity_providers(capacityProviders=["spare"])["capacityProviders"]
    # Terraform waits for updateStatus after each change, and manages tags by ARN.
    assert (found["status"], found["updateStatus"]) == ("ACTIVE", "UPDATE_COMPLETE"), found
    ecs.tag_resource(resourceArn=found["capacityProviderArn"], tags=[{"key": "team", "value": "sails"}])
    ecs.put_cluster_capacity_providers(cluster="default", capacityProviders=[], defaultCapacityProviderStrategy=[])
    ecs.delete_capacity_provider(capacityProvider="spare")


def instances():
    first = ecs.list_container_instances()["containerInstanceArns"][0]
    rack = {"name": "rack", "value": "7", "targetType": "container-instance", "targetId": first}
    ecs.put_attributes(attributes=[rack])
    found = ecs.list_attributes(targetType="container-instance", attributeName="rack")["attributes"]
    assert [each["value"] for each in found] == ["7"], found
    ecs.delete_attributes(attributes=[rack])
    assert_rejected("NoUpdateAvailableException", ecs.update_container_agent, containerInstance=first)
    for status in ["DRAINING", "ACTIVE"]:
        ecs.update_container_instances_state(containerInstances=[first], status=status)
    assert ecs.describe_container_instances(containerInstances=[first])["containerInstances"][0]["status"] == "ACTIVE"
    return first


def agent_operations():
    """Calls the operations that only agents use."""
    assert ecs.discover_poll_endpoint(cluster="default")["endpoint"].startswith("http")
    resources = [
        {"name": "CPU", "type": "INTEGER", "integerValue": 1024},
        {"name": "MEMORY", "type": "INTEGER", "integerValue": 1024},
    ]
    registered = ecs.register_container_instance(cluster="default", totalResources=resources)["containerInstance"]
    unknown = [{"attachmentArn": registered["containerInstanceArn"], "status": "ATTACHED"}]
    assert_rejected("InvalidParameterException", ecs.submit_attachment_state_changes, attachments=unknown)
    deregistered = ecs.deregister_container_instance(containerInstance=registered["containerInstanceArn"], force=True)
    assert deregistered["containerInstance"]["status"] == "INACTIVE", deregistered


def definitions():
    old, new = register("sail", ["serve"]), register("sail", ["serve"])
    assert ecs.list_task_definition_families(familyPrefix="sail")["families"] == ["sail"]
    assert ecs.list_task_definitions(familyPrefix="sail")["taskDefinitionArns"] == [old, new]
    ecs.deregister_task_definition(taskDefinition=old)
    (deleted,) = ecs.delete_task_definitions(taskDefinitions=[old])["taskDefinitions"]
    assert deleted["status"] == "DELETE_IN_PROGRESS", deleted
    assert ecs.describe_task_definition(taskDefinition="sail")["taskDefinition"]["taskDefinitionArn"] == new


def task_operations(instance):
    ran = ecs.run_task(taskDefinition="sail", enableExecuteCommand=True)["tasks"][0]["taskArn"]
    started = ecs.start_task(taskDefinition="sail", containerInstances=[instance])["tasks"][0]["taskArn"]
    wait("tasks_running", tasks=[ran, started])
    session = ecs.execute_command(task=ran, container="main", command="sh", interactive=True)["session"]
    assert session["streamUrl"] and session["tokenValue"], session
    # State changes from other callers do not override the reports of the task's own agent.
    ecs.submit_task_state_change(task=started, status="RUNNING")
    ecs.submit_container_state_change(task=started, containerName="main", status="RUNNING")
    assert len(ecs.describe_tasks(tasks=[ran, started])["tasks"]) == 2
    for task in ecs.list_tasks(family="sail")["taskArns"]:
        ecs.stop_task(task=task)
    wait("tasks_stopped", tasks=[ran, started])


def service_operations():
    since = datetime.datetime.now(datetime.timezone.utc)
    ecs.create_service(serviceName="sail", taskDefinition="sail", desiredCount=1)
    wait("services_stable", services=["sail"])
    (task,) = tasks(serviceName="sail")
    ecs.update_task_protection(cluster="default", tasks=[task["taskArn"]], protectionEnabled=True, expiresInMinutes=5)
    (stored,) = ecs.get_task_protection(cluster="default", tasks=[task["taskArn"]])["protectedTasks"]
    assert stored["protectionEnabled"], stored
    ecs.update_task_protection(cluster="default", tasks=[task["taskArn"]], protectionEnabled=False)
    ecs.update_service(service="sail", forceNewDeployment=True)
    until("the new deployment is listed", lambda: len(deployments(since)) == 2)
    wait("services_stable", services=["sail"])
    latest = deployments(since)[0]
    (described,) = ecs.describe_service_deployments(serviceDeploymentArns=[latest["serviceDeploymentArn"]])["serviceDeployments"]
    revision = described["targetServiceRevision"]["arn"]
    assert ecs.describe_service_revisions(serviceRevisionArns=[revision])["serviceRevisions"][0]["taskDefinition"]
    ecs.list_services_by_namespace(namespace="none")
    assert len(ecs.list_services()["serviceArns"]) == 1
    assert ecs.describe_services(services=["sail"])["services"][0]["runningCount"] == 1
    return latest["serviceDeploymentArn"]


def deployments(since):
    return ecs.list_service_deployments(cluster="default", service="sail", createdAt={"after": since})["serviceDeployments"]


def task_sets():
    ecs.create_service(serviceName="steered", desiredCount=1, deploymentController={"type": "EXTERNAL"})
    scope = {"cluster": "default", "service": "steered"}
    task_set_arn = ecs.create_task_set(**scope, taskDefinition="sail", clientToken=str(uuid.uuid4()))["taskSet"]["taskSetArn"]
    ecs.update_service_primary_task_set(**scope, primaryTaskSet=task_set_arn)
    ecs.update_task_set(**scope, taskSet=task_set_arn, scale={"value": 0.0, "unit": "PERCENT"})
    assert ecs.describe_task_sets(**scope)["taskSets"][0]["status"] == "PRIMARY"
    ecs.delete_task_set(**scope, taskSet=task_set_arn, force=True)
    ecs.delete_service(service="steered", force=True)


clusters()
settings()
capacity()
instance = instances()
agent_operations()
definitions()
task_operations(instance)
finished_deployment = service_operations()
task_sets()
# A finished deployment can be neither stopped nor continued.
assert_rejected("ConflictException", ecs.stop_service_deployment, serviceDeploymentArn=finished_deployment)
continue_arguments = {"hookId": "none", "action": "CONTINUE"}
assert_rejected("InvalidParameterException", ecs.continue_service_deployment, serviceDeploymentArn=finished_deployment, **continue_arguments)
ecs.delete_service(service="sail", force=True)

# The remaining operations in the service model belong to unsupported features and are always rejected.
assert len(called) == 61, sorted(set(ecs.meta.service_model.operation_names) - called)
