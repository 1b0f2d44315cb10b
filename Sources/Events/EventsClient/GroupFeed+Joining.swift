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
        let file = try await replaceKilledInstances(of: request, as: state.value.id, session)
        defer { file?.remove() }
        state.update { $0.id.file = file }
        var hooks = Self.hooks(state, isLease: request.isLease, session.runtime)
        hooks.willJoin = { member in file?.update { $0.memberID = member } }
        // Aborts what a predecessor has left open. Until then the group's offsets cannot be read.
        try await translating {
            try await session.kafka.transaction(id: state.value.id.text) { _ in }
        }
        let gate = ShapeGate(request, session)
        try await gate?.waitForTurn()
        var settings = session.consumerSettings
        (settings.groupProtocol, settings.assignors) = (.classic, [.range])
        // A lease stays with its owner when another instance joins.
        if request.isLease { settings.assignors = [.cooperativeSticky] }
        settings.commitMode = .manual
        settings.instanceID = instance.map { GroupMember.id(ofInstance: $0, reading: topics) }
        settings.takesWholeBatches = true
        settings.resetsOutOfRange = request.isLease
        settings.passesTruncations = !request.isLease
        settings.userData = gate?.userData
        // A partition that is resumed waits for the fetch that is under way.
        settings.fetchMaxWait = min(settings.fetchMaxWait, .milliseconds(100))
        if request.claim != nil { limitReadAhead(in: &settings) }
        let codec = RecordCodec<KafkaBytes?>.bytes
        try await translating {
            try await session.kafka.consume(
                .topics(topics), key: codec, value: codec, group: name, settings: settings,
                hooks: hooks
            ) { records in
                let feed = GroupFeed(
                    records: records, session: session, name: name, instance: instance, gate: gate,
                    stopsAtEnd: request.stopsAtEnd, firstOffsets: request.firstOffsets,
                    state: state)
                do { try await untranslated { try await body(feed) } } catch {
                    feed.leaveIfRefused()
                    throw error
                }
            }
        }
    }

    /// Ends the transactions and memberships of the job's instances that were killed on this machine, and
    /// creates the file with which a successor does that for this one.
    ///
    /// - Returns: nil for a named instance, which takes its predecessor's ids instead.
    private static func replaceKilledInstances(
        of request: WorkRequest, as id: TransactionID, _ session: Session
    ) async throws -> MemberFile? {
        guard request.instance == nil else { return nil }
        let kafka = session.kafka
        let runtime = session.runtime
        // A job starts its steps late, and their open transactions would hold it up until then.
        let folder = MemberFile.Folder(
            request.stateDirectory.flatMap { $0.isEmpty ? nil : $0 } ?? runtime.temporaryDirectory,
            cluster: try await translating { try await kafka.clusterID() },
            job: StreamJob.possibleNames(ofStage: request.name)[0], runtime)
        for dead in try await runtime.offloading({ folder.takeAbandoned() }) {
            do {
                try await kafka.fence(transactionalID: dead.transactionalID)
                if dead.memberID.isEmpty { continue }
                try await kafka.remove(member: dead.memberID, from: dead.group)
            } catch let error as KafkaError {
                if error.kind == .notFound { continue }
                kafka.report(
                    .stalled, "\(dead.group) may wait for an instance that was killed: \(error)")
            }
        }
        let owner = MemberFile.Owner(group: request.name, transactionalID: id.text)
        return try await runtime.offloading { MemberFile(owner, in: folder) }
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
