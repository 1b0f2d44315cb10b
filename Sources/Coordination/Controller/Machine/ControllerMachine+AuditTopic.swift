internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// No client can remove events from the audit topic, whatever its rights. `audit.topic.enable=false` lifts that, and no
/// client can change it.
extension ControllerMachine {
    /// These remove no record. Reassignments set the throttles.
    private static let harmlessAuditSettings = [
        "leader.replication.throttled.replicas", "follower.replication.throttled.replicas",
        MetadataImage.minimumSetting, syncSetting,
    ]

    func checkDeletion(ofTopic name: String) throws(Refusal) {
        guard settings.protectsAuditTopic, TopicName.isAudit(name) else { return }
        throw Refusal(
            .policyViolation,
            "\(name) cannot be deleted unless the nodes have audit.topic.enable=false.")
    }

    /// - Parameter value: nil removes the setting.
    func checkAuditSetting(_ name: String, _ value: String?, of resource: ConfigResource)
        throws(Refusal)
    {
        guard settings.protectsAuditTopic, resource.type == .topic,
            TopicName.isAudit(resource.name),
            !Self.harmlessAuditSettings.contains(name)
        else { return }
        let current = image.configuration(of: resource)[name]
        if value?.exact == current?.exact { return }
        if name == "retention.bytes", let old = current.flatMap({ Int64($0) }),
            let new = value.flatMap({ Int64($0) }), old >= 0, new > old
        {
            return
        }
        throw Refusal(
            .policyViolation,
            "The settings of \(resource.name) are fixed, except that retention.bytes can be raised."
        )
    }
}
