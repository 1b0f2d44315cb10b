internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

extension GroupFeed {
    static nonisolated(nonsending) func lend(
        _ request: WorkRequest, _ session: Session,
        _ body: nonisolated(nonsending) (any WorkFeed) async throws -> Void
    ) async throws {
        let (topics, name, instance) = (request.topics, request.name, request.instance)
        let state = Watched(
            State(id: try await TransactionID(for: name, instance: instance, session)))
        defer { state.value.id.release() }
        // Aborts what a predecessor has left open. Until then the group's offsets cannot be read.
        try await translating {
            try await session.kafka.transaction(id: state.value.id.text) { _ in }
        }
        let gate = ShapeGate(request, session)
        try await gate?.waitForTurn()
        var settings = session.consumerSettings
        (settings.groupProtocol, settings.assignors) = (.classic, [.range])
        settings.commitMode = .manual
        settings.instanceID = instance.map { GroupMember.id(ofInstance: $0, reading: topics) }
        settings.userData = gate?.userData
        // A partition that is resumed waits for the fetch that is under way.
        settings.fetchMaxWait = min(settings.fetchMaxWait, .milliseconds(100))
        if request.claim != nil { limitReadAhead(in: &settings) }
        let codec = RecordCodec<KafkaBytes?>.bytes
        try await translating {
            try await session.kafka.consume(
                .topics(topics), key: codec, value: codec, group: name, settings: settings,
                hooks: hooks(state, session.runtime)
            ) { records in
                let feed = GroupFeed(
                    records: records, session: session, name: name, instance: instance, gate: gate,
                    firstOffsets: request.firstOffsets,
                    state: state)
                do { try await untranslated { try await body(feed) } } catch {
                    feed.leaveIfRefused()
                    throw error
                }
            }
        }
    }

    /// A job with state is slower than its fetches, so a backlog would fill a plain consumer's 32 MiB.
    /// What the program has set stays.
    private static func limitReadAhead(in settings: inout ConsumerSettings) {
        let plain = ConsumerSettings()
        if settings.readAheadBytes == plain.readAheadBytes { settings.readAheadBytes = 4 << 20 }
        if settings.fetchMaxBytes == plain.fetchMaxBytes { settings.fetchMaxBytes = 1 << 20 }
        if settings.partitionFetchBytes == plain.partitionFetchBytes {
            settings.partitionFetchBytes = 256 << 10
        }
    }
}
