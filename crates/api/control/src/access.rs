//! The IAM actions of each RPC: the equivalent AWS action, or a `barque:` action if AWS has none.
//!
//! The operations decide which permissions a call requires. These names serve the calls that never reach an
//! operation: they select the rate limit, label the audit record, and refuse a caller that has none of the actions.

/// An RPC of `barque.control.v1` as `SERVICE/METHOD`, with the actions of which a call has at least one.
type Entry = (&'static str, &'static [&'static str]);

/// The RPCs that are recorded in the audit trail.
const CHANGES: &[Entry] = &[
    ("ClusterService/CreateCluster", &["ecs:CreateCluster"]),
    ("ClusterService/UpdateCluster", &["ecs:UpdateCluster", "ecs:PutClusterCapacityProviders"]),
    ("ClusterService/DeleteCluster", &["ecs:DeleteCluster"]),
    ("InstanceService/SetInstanceStatus", &["ecs:UpdateContainerInstancesState"]),
    ("InstanceService/DeregisterInstance", &["ecs:DeregisterContainerInstance"]),
    ("InstanceService/ChangeAttributes", &["ecs:PutAttributes", "ecs:DeleteAttributes"]),
    ("InstanceService/SetInstanceProfile", &["barque:SetInstanceProfile"]),
    ("InstanceService/LoadImage", &["barque:LoadImage"]),
    ("InstanceService/PullImage", &["barque:PullImage"]),
    ("MachineService/RunCommand", &["barque:RunCommand"]),
    ("MachineService/CreateVolume", &["barque:CreateVolume"]),
    ("MachineService/DeleteVolume", &["barque:DeleteVolume"]),
    ("VolumeService/CreatePersistentVolume", &["barque:CreateVolume"]),
    ("VolumeService/DeletePersistentVolume", &["barque:DeleteVolume"]),
    ("MachineService/UpdateAgent", &["ecs:UpdateContainerAgent"]),
    ("CapacityProviderService/CreateCapacityProvider", &["ecs:CreateCapacityProvider"]),
    ("CapacityProviderService/UpdateCapacityProvider", &["ecs:UpdateCapacityProvider"]),
    ("CapacityProviderService/DeleteCapacityProvider", &["ecs:DeleteCapacityProvider"]),
    ("TaskDefinitionService/RegisterTaskDefinition", &["ecs:RegisterTaskDefinition"]),
    ("TaskDefinitionService/DeregisterTaskDefinition", &["ecs:DeregisterTaskDefinition"]),
    ("TaskDefinitionService/DeleteTaskDefinitions", &["ecs:DeleteTaskDefinitions"]),
    ("TaskService/RunTask", &["ecs:RunTask"]),
    ("TaskService/StartTask", &["ecs:StartTask"]),
    ("TaskService/StopTask", &["ecs:StopTask"]),
    ("TaskService/ProtectTasks", &["ecs:UpdateTaskProtection"]),
    ("TaskService/WriteFiles", &["barque:WriteFiles"]),
    ("TaskService/ConnectPort", &["barque:ConnectPort"]),
    ("TaskService/Exec", &["ecs:ExecuteCommand"]),
    ("ServiceService/CreateService", &["ecs:CreateService"]),
    ("ServiceService/UpdateService", &["ecs:UpdateService"]),
    ("ServiceService/DeleteService", &["ecs:DeleteService"]),
    ("ServiceService/StopServiceDeployment", &["ecs:StopServiceDeployment"]),
    ("ServiceService/ContinueServiceDeployment", &["ecs:ContinueServiceDeployment"]),
    ("ServiceService/RollBackService", &["ecs:UpdateService"]),
    ("TaskSetService/CreateTaskSet", &["ecs:CreateTaskSet"]),
    ("TaskSetService/ScaleTaskSet", &["ecs:UpdateTaskSet"]),
    ("TaskSetService/PromoteTaskSet", &["ecs:UpdateServicePrimaryTaskSet"]),
    ("TaskSetService/DeleteTaskSet", &["ecs:DeleteTaskSet"]),
    ("NetworkService/SetNetworkEncryption", &["barque:SetNetworkEncryption"]),
    ("NetworkService/SetNetworkRange", &["barque:SetNetworkRange"]),
    ("SecurityGroupService/CreateSecurityGroup", &["ec2:CreateSecurityGroup"]),
    (
        "SecurityGroupService/ChangeSecurityGroupRules",
        &[
            "ec2:AuthorizeSecurityGroupIngress",
            "ec2:AuthorizeSecurityGroupEgress",
            "ec2:RevokeSecurityGroupIngress",
            "ec2:RevokeSecurityGroupEgress",
        ],
    ),
    ("SecurityGroupService/DeleteSecurityGroup", &["ec2:DeleteSecurityGroup"]),
    ("ResourceService/DiscardResource", &["barque:DiscardResource"]),
    ("MasterService/AddLearner", &["barque:AddLearner"]),
    ("MasterService/PromoteLearner", &["barque:PromoteLearner"]),
    ("MasterService/RemoveMaster", &["barque:RemoveMaster"]),
    ("MasterService/ReplaceMaster", &["barque:ReplaceMaster"]),
    ("MasterService/TransferLeadership", &["barque:TransferLeadership"]),
    ("MasterService/UpdateMaster", &["barque:UpdateMaster"]),
    ("MasterService/RaiseFeatureLevel", &["barque:RaiseFeatureLevel"]),
    ("TagService/ChangeTags", &["ecs:TagResource", "ecs:UntagResource"]),
    (
        "AccountSettingService/SetAccountSetting",
        &["ecs:PutAccountSettingDefault", "ecs:PutAccountSetting", "ecs:DeleteAccountSetting"],
    ),
    ("UserService/CreateUser", &["iam:CreateUser"]),
    ("UserService/DeleteUser", &["iam:DeleteUser"]),
    ("UserService/ChangeUserPolicies", &["iam:AttachUserPolicy", "iam:DetachUserPolicy"]),
    ("UserService/CreateAccessKey", &["iam:CreateAccessKey"]),
    ("UserService/SetAccessKeyStatus", &["iam:UpdateAccessKey"]),
    ("UserService/DeleteAccessKey", &["iam:DeleteAccessKey"]),
    ("PolicyService/PutPolicy", &["iam:CreatePolicyVersion"]),
    ("PolicyService/DeletePolicy", &["iam:DeletePolicy"]),
    ("IdentityService/RevokeIdentity", &["barque:RevokeIdentity"]),
    ("BackupService/CreateBackup", &["barque:CreateBackup"]),
    ("VolumeBackupService/CreateVolumeBackup", &["barque:CreateVolumeBackup"]),
    ("VolumeBackupService/DeleteVolumeBackup", &["barque:DeleteVolumeBackup"]),
    ("VolumeBackupService/SetVolumeBackupSchedule", &["barque:SetVolumeBackupSchedule"]),
    ("VolumeBackupService/RestoreVolume", &["barque:RestoreVolume"]),
    ("VolumeBackupService/MoveVolume", &["barque:MoveVolume"]),
    ("DrillService/WriteProbe", &["barque:WriteDrillProbe"]),
    ("DrillService/RunDrill", &["barque:RunDrill"]),
    ("ConsoleService/GetSigninToken", &["barque:GetSigninToken"]),
];

/// The RPCs that only read.
const READS: &[Entry] = &[
    ("ClusterService/GetCluster", &["ecs:DescribeClusters"]),
    ("ClusterService/ListClusters", &["ecs:ListClusters"]),
    ("ClusterService/GetUsage", &["barque:GetUsage"]),
    ("InstanceService/GetInstance", &["ecs:DescribeContainerInstances"]),
    ("InstanceService/ListInstances", &["ecs:ListContainerInstances"]),
    ("InstanceService/GetInstanceProfile", &["ecs:DescribeContainerInstances"]),
    ("MachineService/ListVolumes", &["barque:ListVolumes"]),
    ("VolumeService/ListPersistentVolumes", &["barque:ListVolumes"]),
    ("CapacityProviderService/ListCapacityProviders", &["ecs:DescribeCapacityProviders"]),
    ("TaskDefinitionService/GetTaskDefinition", &["ecs:DescribeTaskDefinition"]),
    ("TaskDefinitionService/ListTaskDefinitions", &["ecs:ListTaskDefinitions"]),
    ("TaskDefinitionService/ListTaskDefinitionFamilies", &["ecs:ListTaskDefinitionFamilies"]),
    ("TaskService/GetTask", &["ecs:DescribeTasks"]),
    ("TaskService/ListTasks", &["ecs:ListTasks"]),
    ("TaskService/ListStoppedTasks", &["ecs:ListTasks"]),
    ("TaskService/Logs", &["barque:GetLogs"]),
    ("TaskService/GetFile", &["barque:ReadFiles"]),
    ("TaskService/ReadFiles", &["barque:ReadFiles"]),
    ("ServiceService/GetService", &["ecs:DescribeServices"]),
    ("ServiceService/ListServices", &["ecs:ListServices"]),
    ("ServiceService/ListServiceDeployments", &["ecs:ListServiceDeployments"]),
    ("TaskSetService/ListTaskSets", &["ecs:DescribeTaskSets"]),
    ("NetworkService/GetNetwork", &["barque:GetNetwork"]),
    ("SecurityGroupService/ListSecurityGroups", &["ec2:DescribeSecurityGroups"]),
    ("AlarmService/ListAlarms", &["barque:ListAlarms"]),
    ("ResourceService/ListResourceKinds", &["barque:ListResourceKinds"]),
    ("ResourceService/GetResource", &["barque:InspectResources"]),
    ("ResourceService/ListResources", &["barque:InspectResources"]),
    ("PlacementService/PlanTasks", &["barque:PlanTasks"]),
    ("PlacementService/PlanRebalancing", &["barque:PlanRebalancing"]),
    ("MasterService/GetStatus", &["barque:GetStatus"]),
    ("MasterService/ListReleases", &["barque:ListReleases"]),
    ("TagService/ListTags", &["ecs:ListTagsForResource"]),
    ("AccountSettingService/ListAccountSettings", &["ecs:ListAccountSettings"]),
    ("WatchService/Watch", &["barque:Watch"]),
    ("WatchService/ListPastEvents", &["barque:ListPastEvents"]),
    ("UserService/GetUser", &["iam:GetUser"]),
    ("UserService/ListUsers", &["iam:ListUsers"]),
    ("PolicyService/GetPolicy", &["iam:GetPolicy"]),
    ("PolicyService/ListPolicies", &["iam:ListPolicies"]),
    ("IdentityService/ListRevocations", &["barque:ListRevocations"]),
    ("BackupService/ListBackups", &["barque:ListBackups"]),
    ("VolumeBackupService/ListVolumeBackups", &["barque:ListVolumeBackups"]),
    ("DrillService/PlanDrill", &["barque:RunDrill"]),
    ("SummaryService/ListInstanceSummaries", &["ecs:ListContainerInstances"]),
    ("SummaryService/ListTaskSummaries", &["ecs:ListTasks"]),
    ("SummaryService/ListServiceSummaries", &["ecs:ListServices"]),
    ("AuditService/ListCalls", &["barque:ListCalls"]),
];

/// Returns the mutating IAM action of the RPC with this path, or `None` if the RPC is read-only or unknown.
#[must_use]
pub fn mutating_action(path: &str) -> Option<&'static str> {
    find(CHANGES, path)?.first().copied()
}

/// Returns the actions for an RPC path such as `/barque.control.v1.TaskService/RunTask`.
#[must_use]
pub fn actions(path: &str) -> &'static [&'static str] {
    find(CHANGES, path).or_else(|| find(READS, path)).unwrap_or_default()
}

fn find(entries: &[Entry], path: &str) -> Option<&'static [&'static str]> {
    let call = path.strip_prefix("/barque.control.v1.")?;
    entries.iter().find(|(name, _)| *name == call).map(|(_, actions)| *actions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_operations::access::served_actions;

    /// A `Deny` for an action that is missing from the list may use condition keys that no request has.
    #[test]
    fn policies_know_every_action_as_served() {
        for action in CHANGES.iter().chain(READS).flat_map(|(_, actions)| *actions) {
            assert!(served_actions().any(|served| served == *action), "add {action} to served_actions.txt");
        }
    }
}
