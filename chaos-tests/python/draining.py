"""Drains an instance: service tasks move, standalone tasks stay, and no task starts there until it is ACTIVE again."""

from ecs_client import ecs, register, tasks, until, wait

register("web", ["serve"])
ecs.create_service(serviceName="web", taskDefinition="web", desiredCount=6)
wait("services_stable", services=["web"])
(drained, *others) = ecs.list_container_instances()["containerInstanceArns"]
(standalone,) = ecs.start_task(taskDefinition="web", containerInstances=[drained])["tasks"]
wait("tasks_running", tasks=[standalone["taskArn"]])
assert [task for task in tasks(serviceName="web") if task["containerInstanceArn"] == drained]

updated = ecs.update_container_instances_state(containerInstances=[drained], status="DRAINING")
assert updated["containerInstances"][0]["status"] == "DRAINING", updated


def moved():
    current = tasks(serviceName="web")
    assert sum(task["lastStatus"] == "RUNNING" for task in current) >= 6, current
    return len(current) == 6 and all(task["containerInstanceArn"] in others for task in current)


until("the service's tasks move to other instances", moved)
(remaining,) = tasks(containerInstance=drained)
assert remaining["taskArn"] == standalone["taskArn"], "the standalone task should keep running"
rejected = ecs.start_task(taskDefinition="web", containerInstances=[drained])
assert rejected["failures"] and not rejected["tasks"], rejected

ecs.update_container_instances_state(containerInstances=[drained], status="ACTIVE")
ecs.update_service(service="web", desiredCount=9)
wait("services_stable", services=["web"])
until("the instance receives tasks again", lambda: [task for task in tasks(serviceName="web") if task["containerInstanceArn"] == drained])
