internal import ApusPrimitives

/// Settings of the record of who has changed what.
extension ConfigurationKey {
    static let auditKeys: [ConfigurationKey] = [
        .init(
            "audit.enable", .boolean, default: "true", .medium,
            """
            Whether administrative changes, denied requests and failed logins leave audit events \
            in this node's log. Apus only.
            """),
        .init(
            "audit.topic.enable", .boolean, default: "true", .medium,
            """
            Whether a broker also writes its audit events to `__apus_audit`, and whether a \
            controller protects that topic from being deleted or shortened. Set it for all nodes. \
            The default is false in a node that a program embeds. Apus only.
            """),
        .init(
            "audit.topic.retention.bytes", .long, default: "268435456", limit: .atLeast(8 << 20),
            .low,
            """
            The size beyond which `__apus_audit` loses its oldest events. The active controller's \
            value counts, when the topic is created. Apus only.
            """),
    ]
}
