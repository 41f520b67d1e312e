//! The IAM actions of each RPC: the equivalent AWS action, or a `barque:` action if AWS has none.
//!
//! The operations decide which permissions a call requires. These names serve the calls that never reach an
//! operation: they select the rate limit, label the audit record, and refuse a caller that has none of the actions.

/// An RPC of `barque.control.v1` as `SERVICE/METHOD`, with the actions of which a call has at least one.
type Entry = (&'static str, &'static [&'static str]);

/// The RPCs that are recorded in the audit trail.
const CHANGES: &[Entry] = &[
    ("Clusters/CreateCluster", &["ecs:CreateCluster"]),
    ("Clusters/UpdateCluster", &["ecs:UpdateCluster", "ecs:PutClusterCapacityProviders"]),
    ("Clusters/DeleteCluster", &["ecs:DeleteCluster"]),
    ("Instances/SetInstanceStatus", &["ecs:UpdateContainerInstancesState"]),
    ("Instances/DeregisterInstance", &["ecs:DeregisterContainerInstance"]),
    ("Instances/ChangeAttributes", &["ecs:PutAttributes", "ecs:DeleteAttributes"]),
    ("Instances/SetInstanceProfile", &["barque:SetInstanceProfile"]),
    ("Instances/LoadImage", &["barque:LoadImage"]),
    ("Instances/PullImage", &["barque:PullImage"]),
    ("Machines/RunCommand", &["barque:RunCommand"]),
    ("Machines/CreateVolume", &["barque:CreateVolume"]),
    ("Machines/DeleteVolume", &["barque:DeleteVolume"]),
    ("Volumes/CreatePersistentVolume", &["barque:CreateVolume"]),
    ("Volumes/DeletePersistentVolume", &["barque:DeleteVolume"]),
    ("Machines/UpdateAgent", &["ecs:UpdateContainerAgent"]),
    ("CapacityProviders/CreateCapacityProvider", &["ecs:CreateCapacityProvider"]),
    ("CapacityProviders/UpdateCapacityProvider", &["ecs:UpdateCapacityProvider"]),
    ("CapacityProviders/DeleteCapacityProvider", &["ecs:DeleteCapacityProvider"]),
    ("TaskDefinitions/RegisterTaskDefinition", &["ecs:RegisterTaskDefinition"]),
    ("TaskDefinitions/DeregisterTaskDefinition", &["ecs:DeregisterTaskDefinition"]),
    ("TaskDefinitions/DeleteTaskDefinitions", &["ecs:DeleteTaskDefinitions"]),
    ("Tasks/RunTask", &["ecs:RunTask"]),
    ("Tasks/StartTask", &["ecs:StartTask"]),
    ("Tasks/StopTask", &["ecs:StopTask"]),
    ("Tasks/ProtectTasks", &["ecs:UpdateTaskProtection"]),
    ("Tasks/WriteFiles", &["barque:WriteFiles"]),
    ("Tasks/ConnectPort", &["barque:ConnectPort"]),
    ("Tasks/Exec", &["ecs:ExecuteCommand"]),
    ("Services/CreateService", &["ecs:CreateService"]),
    ("Services/UpdateService", &["ecs:UpdateService"]),
    ("Services/DeleteService", &["ecs:DeleteService"]),
    ("Services/StopServiceDeployment", &["ecs:StopServiceDeployment"]),
    ("Services/ContinueServiceDeployment", &["ecs:ContinueServiceDeployment"]),
    ("Services/RollBackService", &["ecs:UpdateService"]),
    ("TaskSets/CreateTaskSet", &["ecs:CreateTaskSet"]),
    ("TaskSets/ScaleTaskSet", &["ecs:UpdateTaskSet"]),
    ("TaskSets/PromoteTaskSet", &["ecs:UpdateServicePrimaryTaskSet"]),
    ("TaskSets/DeleteTaskSet", &["ecs:DeleteTaskSet"]),
    ("Networks/SetNetworkEncryption", &["barque:SetNetworkEncryption"]),
    ("Networks/SetNetworkRange", &["barque:SetNetworkRange"]),
    ("SecurityGroups/CreateSecurityGroup", &["ec2:CreateSecurityGroup"]),
    (
        "SecurityGroups/ChangeSecurityGroupRules",
        &[
            "ec2:AuthorizeSecurityGroupIngress",
            "ec2:AuthorizeSecurityGroupEgress",
            "ec2:RevokeSecurityGroupIngress",
            "ec2:RevokeSecurityGroupEgress",
        ],
    ),
    ("SecurityGroups/DeleteSecurityGroup", &["ec2:DeleteSecurityGroup"]),
    ("Resources/DiscardResource", &["barque:DiscardResource"]),
    ("Masters/AddLearner", &["barque:AddLearner"]),
    ("Masters/PromoteLearner", &["barque:PromoteLearner"]),
    ("Masters/RemoveMaster", &["barque:RemoveMaster"]),
    ("Masters/ReplaceMaster", &["barque:ReplaceMaster"]),
    ("Masters/TransferLeadership", &["barque:TransferLeadership"]),
    ("Masters/UpdateMaster", &["barque:UpdateMaster"]),
    ("Masters/RaiseFeatureLevel", &["barque:RaiseFeatureLevel"]),
    ("Tags/ChangeTags", &["ecs:TagResource", "ecs:UntagResource"]),
    (
        "AccountSettings/SetAccountSetting",
        &["ecs:PutAccountSettingDefault", "ecs:PutAccountSetting", "ecs:DeleteAccountSetting"],
    ),
    ("Users/CreateUser", &["iam:CreateUser"]),
    ("Users/DeleteUser", &["iam:DeleteUser"]),
    ("Users/ChangeUserPolicies", &["iam:AttachUserPolicy", "iam:DetachUserPolicy"]),
    ("Users/CreateAccessKey", &["iam:CreateAccessKey"]),
    ("Users/SetAccessKeyStatus", &["iam:UpdateAccessKey"]),
    ("Users/DeleteAccessKey", &["iam:DeleteAccessKey"]),
    ("Policies/PutPolicy", &["iam:CreatePolicyVersion"]),
    ("Policies/DeletePolicy", &["iam:DeletePolicy"]),
    ("Identities/RevokeIdentity", &["barque:RevokeIdentity"]),
    ("Backups/CreateBackup", &["barque:CreateBackup"]),
    ("VolumeBackups/CreateVolumeBackup", &["barque:CreateVolumeBackup"]),
    ("VolumeBackups/DeleteVolumeBackup", &["barque:DeleteVolumeBackup"]),
    ("VolumeBackups/SetVolumeBackupSchedule", &["barque:SetVolumeBackupSchedule"]),
    ("VolumeBackups/RestoreVolume", &["barque:RestoreVolume"]),
    ("VolumeBackups/MoveVolume", &["barque:MoveVolume"]),
    ("Drills/WriteProbe", &["barque:WriteDrillProbe"]),
    ("Drills/RunDrill", &["barque:RunDrill"]),
    ("Console/GetSigninToken", &["barque:GetSigninToken"]),
];

/// The RPCs that only read.
const READS: &[Entry] = &[
    ("Clusters/GetCluster", &["ecs:DescribeClusters"]),
    ("Clusters/ListClusters", &["ecs:ListClusters"]),
    ("Clusters/GetUsage", &["barque:GetUsage"]),
    ("Instances/GetInstance", &["ecs:DescribeContainerInstances"]),
    ("Instances/ListInstances", &["ecs:ListContainerInstances"]),
    ("Instances/GetInstanceProfile", &["ecs:DescribeContainerInstances"]),
    ("Machines/ListVolumes", &["barque:ListVolumes"]),
    ("Volumes/ListPersistentVolumes", &["barque:ListVolumes"]),
    ("CapacityProviders/ListCapacityProviders", &["ecs:DescribeCapacityProviders"]),
    ("TaskDefinitions/GetTaskDefinition", &["ecs:DescribeTaskDefinition"]),
    ("TaskDefinitions/ListTaskDefinitions", &["ecs:ListTaskDefinitions"]),
    ("TaskDefinitions/ListTaskDefinitionFamilies", &["ecs:ListTaskDefinitionFamilies"]),
    ("Tasks/GetTask", &["ecs:DescribeTasks"]),
    ("Tasks/ListTasks", &["ecs:ListTasks"]),
    ("Tasks/ListStoppedTasks", &["ecs:ListTasks"]),
    ("Tasks/Logs", &["barque:GetLogs"]),
    ("Tasks/GetFile", &["barque:ReadFiles"]),
    ("Tasks/ReadFiles", &["barque:ReadFiles"]),
    ("Services/GetService", &["ecs:DescribeServices"]),
    ("Services/ListServices", &["ecs:ListServices"]),
    ("Services/ListServiceDeployments", &["ecs:ListServiceDeployments"]),
    ("TaskSets/ListTaskSets", &["ecs:DescribeTaskSets"]),
    ("Networks/GetNetwork", &["barque:GetNetwork"]),
    ("SecurityGroups/ListSecurityGroups", &["ec2:DescribeSecurityGroups"]),
    ("Alarms/ListAlarms", &["barque:ListAlarms"]),
    ("Resources/ListResourceKinds", &["barque:ListResourceKinds"]),
    ("Resources/GetResource", &["barque:InspectResources"]),
    ("Resources/ListResources", &["barque:InspectResources"]),
    ("Placements/PlanTasks", &["barque:PlanTasks"]),
    ("Placements/PlanRebalancing", &["barque:PlanRebalancing"]),
    ("Masters/GetStatus", &["barque:GetStatus"]),
    ("Masters/ListReleases", &["barque:ListReleases"]),
    ("Tags/ListTags", &["ecs:ListTagsForResource"]),
    ("AccountSettings/ListAccountSettings", &["ecs:ListAccountSettings"]),
    ("Watches/Watch", &["barque:Watch"]),
    ("Watches/ListPastEvents", &["barque:ListPastEvents"]),
    ("Users/GetUser", &["iam:GetUser"]),
    ("Users/ListUsers", &["iam:ListUsers"]),
    ("Policies/GetPolicy", &["iam:GetPolicy"]),
    ("Policies/ListPolicies", &["iam:ListPolicies"]),
    ("Identities/ListRevocations", &["barque:ListRevocations"]),
    ("Backups/ListBackups", &["barque:ListBackups"]),
    ("VolumeBackups/ListVolumeBackups", &["barque:ListVolumeBackups"]),
    ("Drills/PlanDrill", &["barque:RunDrill"]),
    ("Summaries/ListInstanceSummaries", &["ecs:ListContainerInstances"]),
    ("Summaries/ListTaskSummaries", &["ecs:ListTasks"]),
    ("Summaries/ListServiceSummaries", &["ecs:ListServices"]),
    ("Audit/ListCalls", &["barque:ListCalls"]),
];

/// Returns the mutating IAM action of the RPC with this path, or `None` if the RPC is read-only or unknown.
#[must_use]
pub fn mutating_action(path: &str) -> Option<&'static str> {
    find(CHANGES, path)?.first().copied()
}

/// Returns the actions for an RPC path such as `/barque.control.v1.Tasks/RunTask`.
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
