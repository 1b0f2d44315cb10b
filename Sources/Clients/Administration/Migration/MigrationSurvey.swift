internal import ApusClient
internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What a running cluster tells that matters for a migration. The findings follow from it without I/O.
package struct MigrationSurvey {
    /// A setting that is not at its default.
    struct Given {
        let name: String
        /// nil for a secret.
        let value: String?
        /// Set at run time, so it is in the metadata and not in a file.
        var isDynamic = true
    }

    struct Partition {
        let replicas: Int
        let inSync: Int
    }

    struct Topic {
        let name: String
        var partitions: [Partition] = []
        var minimumInSync = 1
        var isSynced = false
        var settings: [Given] = []
    }

    struct Group {
        let id: String
        var settings: [Given] = []
    }

    /// Those that are on.
    var features: [FeatureLevel] = []
    /// nil if the cluster does not tell.
    var voters: Int?
    var brokers: [(id: BrokerID, settings: [Given])] = []
    var allBrokers: [Given] = []
    var topics: [Topic] = []
    /// The topics that this user may not describe.
    var hiddenTopics: [String] = []
    /// The groups that have settings, whether or not they exist.
    var groups: [Group] = []
    /// The groups that have settings which this user may not read.
    var hiddenGroups: [String] = []
    /// The streams groups in which a member has a `group.instance.id`.
    var staticStreamsGroups: [String] = []
    /// The share groups in which records wait, those that keep some, and those that have yet to finish some that were sent again.
    var waitingShareGroups: [String] = []
    var keepingShareGroups: [String] = []
    var resendingShareGroups: [String] = []
    var acls: [ACL] = []
    /// The topics in which a leader has skipped offsets (`OffsetGap`).
    var topicsWithGaps: [String] = []
    /// The names of the subscriptions to client metrics.
    var clientMetrics: [String] = []
    /// Questions that were not answered.
    var failures: [String] = []
}

extension MigrationSurvey {
    /// Says whether a record of the partition, from that offset on, is not yet due for the share group.
    package typealias DueSearch = (String, TopicPartition, Offset) async throws -> Bool

    private static let topicsPerRequest = 200

    /// Throws if the cluster cannot be reached at all.
    ///
    /// - Parameters:
    ///   - goesBack: whether to read ACLs, gaps and waiting records, which only `findingsForKafka` needs.
    ///   - search: a share group knows no due time of a record that no member has come to.
    package init(_ session: any AdminSession, goesBack: Bool, search: DueSearch) async throws {
        self.init()
        let metadata = try await session.cluster.describe(topics: nil, by: session.deadline)
        features = try await session.admin.features().filter { $0.level > 0 }
            .map { FeatureLevel(name: $0.name, level: $0.level) }
        if !features.isEmpty {
            voters = await ask(session) { try await $0.quorum().voters.count }
        }
        allBrokers = await settings(of: .allBrokers, session)
        clientMetrics = await ask(session) { try await $0.clientMetricsSubscriptions() } ?? []
        for broker in metadata.brokers {
            brokers.append((broker.id, await settings(of: .broker(broker.id), session)))
        }
        for start in stride(from: 0, to: metadata.topics.count, by: Self.topicsPerRequest) {
            await add(Array(metadata.topics[start...].prefix(Self.topicsPerRequest)), session)
        }
        let visible = metadata.topics.map(\.name)
        hiddenTopics = await ask(session) { try await $0.hiddenTopics(besides: visible) } ?? []
        await addGroups(session, goesBack: goesBack, search)
        guard goesBack else { return }
        acls = await ask(session, Self.allACLs) ?? []
        let gaps = await ask(session) {
            try await $0.gaps(below: session.knownOffsets(of: metadata.topics, at: .latest))
        }
        topicsWithGaps = Set((gaps ?? [:]).filter { $1 != .none }.keys.map(\.topic)).sorted()
    }

    /// A cluster without an authorizer has none.
    private static func allACLs(_ admin: Admin) async throws -> [ACL] {
        do { return try await admin.acls(matching: ACL()) } catch let error as ClientError
            where error.code == .securityDisabled
        {
            return []
        }
    }

    private mutating func addGroups(
        _ session: any AdminSession, goesBack: Bool, _ search: DueSearch
    ) async {
        let listing = await ask(session) { try await $0.listGroups() }
        failures += listing?.failures.map(\.description) ?? []
        func ids(ofType type: String) -> [String] {
            (listing?.groups ?? []).filter { $0.type?.lowercased() == type }.map(\.id)
        }
        let shareGroups = ids(ofType: "share").exactSet
        for id in await ask(session, { try await $0.groupsWithSettings() }) ?? [] {
            // A share group may have dead letters, so the check is incomplete without its settings.
            await add(group: id, isRequired: shareGroups.contains(id.exact), session)
        }
        await addStaticMembers(of: ids(ofType: "streams"), session)
        guard goesBack, level(of: SupportedFeatures.shares.name) > 0 else { return }
        for id in ids(ofType: "share") {
            let offsets = await ask(session) {
                try await $0.sharePartitions(of: id, withProgress: true)
            }
            let all = (offsets ?? [:]).values.map(\.backlog)
            var waits = all.contains { $0.waitingCount > 0 }
            for (partition, start) in (offsets ?? [:]).sorted(by: { $0.key < $1.key })
            where !waits && start.lag != 0 {
                waits =
                    await ask(session) { _ in try await search(id, partition, start.offset) }
                    == true
            }
            if waits { waitingShareGroups.append(id) }
            if all.contains(where: { $0.keptCount > 0 }) { keepingShareGroups.append(id) }
            if offsets?.values.contains(where: \.progress.hasResentRecords) == true {
                resendingShareGroups.append(id)
            }
        }
    }

    private mutating func add(group id: String, isRequired: Bool, _ session: any AdminSession) async
    {
        session.restartTimeout()
        do {
            let settings = try await session.admin.settings(of: .group(id))
            groups.append(Group(id: id, settings: Self.given(settings).filter(\.isDynamic)))
        } catch let error as ClientError
            where error.code == .groupAuthorizationFailed && !isRequired
        {
            hiddenGroups.append(id)
        } catch {
            failures.append("\(error)")
        }
    }

    private mutating func addStaticMembers(of streams: [String], _ session: any AdminSession) async
    {
        if streams.isEmpty { return }
        let described = await ask(session) { try await $0.describe(groups: streams) }
        for id in streams {
            switch described?[id.exact] {
            case .success(let group)? where group.members.contains(where: { $0.instanceID != nil }):
                staticStreamsGroups.append(id)
            case .failure(let error)? where !error.isMissing: failures.append(error.description)
            default: break
            }
        }
    }

    private mutating func add(_ listed: [ClusterMetadata.Topic], _ session: any AdminSession) async
    {
        let described = await ask(session) { try await $0.settings(of: listed.map(\.name)) }
        for entry in listed {
            var topic = Topic(name: entry.name)
            topic.partitions = entry.partitions.map {
                Partition(
                    replicas: $0.replicas.count, inSync: $0.leader == nil ? 0 : $0.inSync.count)
            }
            switch described?[entry.name] {
            case .success(let settings)?:
                topic.settings = Self.given(settings).filter(\.isDynamic)
                let minimum = settings.first { $0.name == "min.insync.replicas" }?.value
                topic.minimumInSync = minimum.flatMap { Int($0) } ?? 1
                topic.isSynced = !settings.contains {
                    $0.name == "acknowledge.after.flush" && $0.value?.lowercased() == "false"
                }
            case .failure(let error)?: failures.append(error.description)
            case nil: break
            }
            topics.append(topic)
        }
    }

    private mutating func settings(of owner: SettingOwner, _ session: any AdminSession) async
        -> [Given]
    {
        Self.given(await ask(session) { try await $0.settings(of: owner) } ?? [])
    }

    private static func given(_ settings: [Setting]) -> [Given] {
        settings.filter { $0.source == .own || $0.source == .file }
            .map { Given(name: $0.name, value: $0.value, isDynamic: $0.source == .own) }
    }

    /// Gives each question the whole timeout, and records its failure.
    private mutating func ask<Answer>(
        _ session: any AdminSession, _ question: (Admin) async throws -> Answer
    ) async -> Answer? {
        session.restartTimeout()
        do { return try await question(session.admin) } catch {
            failures.append("\(error)")
            return nil
        }
    }
}
