internal import ApusPrimitives

/// Settings of the metadata quorum and of the brokers' sessions with it.
extension ConfigurationKey {
    static let quorumKeys: [ConfigurationKey] = [
        .init(
            "controller.quorum.voters", .list, default: nil, .high,
            """
            The voters of the metadata quorum as id@host:port, the same on every node. Used as \
            long as the metadata log names no voters (kraft.version 0). A controller that finds no \
            other node here or in controller.quorum.bootstrap.servers forms a cluster by itself.
            """),
        .init(
            "controller.quorum.bootstrap.servers", .list, default: nil, .high,
            """
            The controllers to ask for the quorum's leader, as host:port. List all of them. \
            Defaults to the voters' addresses.
            """),
        .init(
            "controller.quorum.auto.join.enable", .boolean, default: "false", .low,
            """
            Whether a controller that is not a voter adds itself once it has caught up. It also \
            removes its own entry from before a disk replacement.
            """),
        .init(
            "controller.listener.names", .list, default: nil, .high,
            """
            The names of the controller listeners. A controller must have them in listeners; a \
            broker connects to the first.
            """),
        .init(
            "controller.quorum.election.timeout.ms", .int, default: "1000", limit: .atLeast(1),
            .high,
            "The election timeout in milliseconds. Each election uses a random time between this and twice as long."
        ),
        .init(
            "controller.quorum.fetch.timeout.ms", .int, default: "2000", limit: .atLeast(1), .high,
            "Milliseconds without contact with the quorum's leader after which a voter starts an election."
        ),
        .init(
            "controller.quorum.election.backoff.max.ms", .int, default: "1000", limit: .atLeast(0),
            .high, "The maximum backoff in milliseconds after a lost election."),
        .init(
            "controller.quorum.request.timeout.ms", .int, default: "2000", limit: .atLeast(1),
            .medium, "The timeout in milliseconds of a request to another controller."),
        .init(
            "controller.quorum.retry.backoff.ms", .int, default: "20", limit: .atLeast(0), .low,
            "Milliseconds to wait before retrying a controller that did not respond."),
        .init(
            "broker.session.timeout.ms", .int, default: "9000", limit: .atLeast(1), .medium,
            """
            Milliseconds without a heartbeat after which the controller fences a broker and moves \
            its leaderships. Setting it turns off the default of broker.silence.timeout.ms.
            """),
        .init(
            "broker.silence.timeout.ms", .int, default: "2000", limit: .atLeast(1500), .medium,
            """
            Milliseconds without any request from a broker after which the controller removes it \
            from each ISR that keeps min.insync.replicas without it, and moves those leaderships. \
            The controller's value counts. It is off for a controller or broker that sets \
            broker.session.timeout.ms but not this. Apus only.
            """),
        .init(
            "broker.self.fencing.enable", .boolean, default: "true", .medium,
            """
            A broker that is cut off from its cluster, or stalled, disconnects the writers of \
            partitions that another broker could lead, so that they look for the new leader. With \
            false it keeps them, as Kafka does, and what it acknowledges with acks=1 may be lost. \
            Apus only.
            """),
        .init(
            "internal.self.healing.enable", .boolean, default: "true", .low, isInternal: true,
            "For tests: with false, a broker neither watches nor repairs itself."),
        .init(
            "replica.lag.time.max.ms", .long, default: "30000", limit: .atLeast(1), .high,
            """
            Milliseconds after which a follower that has not caught up with its leader is removed \
            from the ISR. Unless it is set, one that does not fetch at all is removed after three \
            times broker.silence.timeout.ms, if the leader is not stalled itself.
            """),
        .init(
            "auto.leader.rebalance.enable", .boolean, default: "true", .high,
            "Whether leadership returns to the preferred replica when it is back in sync."),
        .init(
            "leader.imbalance.check.interval.seconds", .long, default: "300", limit: .atLeast(1),
            .high,
            "Seconds between checks for partitions that are not led by their preferred replica."),
        .init(
            "broker.heartbeat.interval.ms", .int, default: "2000", limit: .atLeast(1), .medium,
            "Milliseconds between a broker's heartbeats."),
        .init(
            "metadata.log.max.record.bytes.between.snapshots", .long, default: "20971520",
            limit: .atLeast(1), .high,
            "Bytes of new records in the metadata log after which a snapshot is written."
        ),
        .init(
            "metadata.log.max.snapshot.interval.ms", .long, default: "3600000", limit: .atLeast(0),
            .high,
            """
            Milliseconds after which a metadata snapshot is written if there are new records; 0 \
            disables this.
            """),
        .init(
            "metadata.max.idle.interval.ms", .int, default: "0", limit: .atLeast(0), .low,
            """
            Milliseconds between the active controller's no-op records; 0 for none. Kafka's \
            default is 500, which is how its followers learn the high watermark. Apus tells them \
            immediately, so an idle cluster writes nothing.
            """),
        .init(
            "metadata.log.segment.bytes", .int, default: "16777216", limit: .atLeast(8_388_608),
            .high,
            """
            The segment size of the metadata log. A segment is deleted only once a snapshot covers \
            all of it.
            """),
        .init(
            "internal.metadata.log.segment.bytes", .int, default: nil, limit: .atLeast(14), .low,
            isInternal: true, "For tests: metadata.log.segment.bytes without its minimum."),
        .init(
            "metadata.log.segment.ms", .long, default: "604800000", limit: .atLeast(1), .high,
            "The age in milliseconds at which the metadata log rolls to a new segment with its next record."
        ),
        .init(
            "metadata.max.retention.bytes", .long, default: "104857600", limit: .atLeast(-1), .high,
            """
            The total size of the metadata log and its snapshots above which the oldest are \
            deleted; -1 for no limit. The newest two snapshots are kept.
            """),
        .init(
            "metadata.max.retention.ms", .long, default: "604800000", limit: .atLeast(-1), .high,
            """
            The age in milliseconds after which metadata records covered by a snapshot are \
            deleted; -1 for no limit. The newest two snapshots are kept.
            """),
    ]
}
