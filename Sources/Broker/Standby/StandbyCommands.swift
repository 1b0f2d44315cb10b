internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Serves a ManageStandby request. Any broker can, and repeating a command does no harm.
struct StandbyCommands: Sendable {
    /// The most bytes of the source's settings and files.
    private static let linkLimit = 1 << 20

    let site: Site
    let keeperStatus: @Sendable () -> ManageStandbyResponse?

    func run(_ request: ManageStandbyRequest, mayReadCredentials: Bool) async throws
        -> ManageStandbyResponse
    {
        guard request.link.count <= Self.linkLimit else {
            throw Obstacle("The source's settings and their files have more than 1 MiB.")
        }
        let link =
            request.link.isEmpty ? StandbyRecord() : try StandbyRecord(request.link, version: 0)
        switch StandbyCommand(rawValue: request.command) {
        case .describe?: return try await describe()
        case .inspect?: return try await inspect()
        case .start?: try await start(link, setsAside: request.setsAside)
        case .promote?: try await promote(withoutSource: request.isWithoutSource)
        case .describeSource?: return describeSource(to: link, withCredentials: mayReadCredentials)
        case .takePoint?:
            if site.image.standby?.isStandby == true { throw Obstacle("it is a standby itself") }
            let choice = StandbyChoice(included: link.included, excluded: link.excluded)
            let point = try await site.takePoint(of: choice)
            return .with { $0.point = point.encoded(version: 0) }
        case .handOver?:
            try await site.change(.handOver, in: site.image, records: [.standby(link)])
        case nil: throw Obstacle("\(request.command) is not a command for a standby.")
        }
        return ManageStandbyResponse(of: site.image)
    }

    // MARK: The status

    private func describe() async throws -> ManageStandbyResponse {
        let image = site.image
        guard image.standby?.isStandby == true else { return ManageStandbyResponse(of: image) }
        if let own = keeperStatus() { return own }
        let keeper = image.standbyKeeper.flatMap {
            $0 == site.view.now.settings.nodeID ? nil : [$0]
        }
        let response = try await site.ask(.describe, of: keeper ?? [])
        guard response.status.isEmpty else {
            return try ManageStandbyResponse(response.status, version: 0)
        }
        throw Refusal(.requestTimedOut, response.errorMessage ?? "the keeper has not started")
    }

    private func inspect() async throws -> ManageStandbyResponse {
        var status = try await describe()
        let found = try await site.ask(.inspect)
        status.setAside = found.setAside
        if let reason = found.errorMessage {
            status.notes.append("this lacks a part, from \(reason)")
        }
        if site.image.standby?.isStandby == true {
            let plan = PointPlan(promoting: site.image, logs: found.logsByID)
            status.incompleteTopics =
                plan.incomplete.union(status.incompleteTopics.exactSet).sortedTexts
        }
        let cuts = Dictionary(grouping: found.logs.filter { $0.firstCommit >= 0 }, by: \.topicId)
        for index in status.topics.indices {
            let logs = site.image.topicIDs[status.topics[index].name].flatMap { cuts[$0] } ?? []
            status.topics[index].cutRecords = logs.reduce(0) {
                $0 &+ max($1.endOffset - $1.firstCommit, 0)
            }
        }
        return status
    }

    private func describeSource(to peer: StandbyRecord, withCredentials: Bool)
        -> ManageStandbyResponse
    {
        let image = site.image
        var response = ManageStandbyResponse(of: image)
        response.firstProducerId = image.standby?.link.firstProducerId ?? 0
        response.nextProducerId = image.nextProducerID.rawValue
        if let standby = image.standby, standby.link.peerClusterId == peer.peerClusterId {
            response.copiedRights = standby.rights.keys.map(\.text)
        }
        response.withholdsCredentials = !withCredentials
        if withCredentials {
            response.credentials = image.scramCredentials.messages {
                $0.value = $1.encoded(version: 0)
            }
        }
        return response
    }

    // MARK: Changes

    private func start(_ asked: StandbyRecord, setsAside: Bool) async throws {
        var link = asked
        link.peerClusterId = ""
        let source = Source(link, from: site)
        let topics: [ClusterMetadata.Topic]
        let described: ManageStandbyResponse?
        do {
            link.peerClusterId = try await source.cluster().identifier()
            (topics, described) = (try await source.topics(), try await source.ask(.describeSource))
            await source.close()
        } catch {
            await source.close()
            throw Obstacle("the broker cannot use the source: \(sentence(error))")
        }
        let image = site.image
        try Self.check(link, topics, described, in: image, setsAside: setsAside)
        try await site.change(.start, in: image, records: [.standby(link)]) { request in
            request.sourceFirstProducerId = described?.firstProducerId ?? 0
            request.sourceNextProducerId = described?.nextProducerId ?? 0
            request.setsAside = setsAside
        }
        try await site.awaitImage { $0.isStandby && $0.link.servers == link.servers }
    }

    private static func check(
        _ link: StandbyRecord, _ topics: [ClusterMetadata.Topic],
        _ described: ManageStandbyResponse?,
        in image: MetadataImage, setsAside: Bool
    ) throws {
        if link.peerClusterId.exact == image.clusterID.exact {
            throw Obstacle(
                "\(link.servers) has this cluster's id; the source must be another cluster")
        }
        if link.peerClusterId.isEmpty || topics.contains(where: { $0.id == .zero }) {
            throw Obstacle(
                "the source has no ids for its topics; it must be Kafka 3.0 or later, or Apus")
        }
        let state = described.flatMap { StandbyState(rawValue: $0.state) }
        if let described, state == .following || state == .switching || state == .promoting {
            throw Obstacle(
                "the source is itself a standby, of \(described.servers); promote it first")
        }
        // A copy has higher leader epochs than its source, so they tell which site took over last.
        let wasItsStandby =
            image.standby?.state == .promoted
            && image.standby?.link.peerClusterId.exact == link.peerClusterId.exact
        let newer = topics.first { theirs in
            // A topic that was copied a second time has another id.
            let namesake = wasItsStandby ? image.topic(named: theirs.name) : nil
            guard let own = image.topic(theirs.id) ?? namesake, image.standby?.topics[own.id] == nil
            else {
                return false
            }
            return zip(own.partitions, theirs.partitions).contains {
                $0.leaderEpoch > $1.leaderEpoch
            }
        }
        guard let newer, !setsAside else { return }
        throw Obstacle(
            "this cluster has taken topic \(newer.name) over from that one, so the direction may be wrong. "
                + "To follow it all the same, add --set-aside, which sets aside what only this cluster has"
        )
    }

    private func promote(withoutSource: Bool) async throws {
        let image = site.image
        guard let standby = image.standby else { throw Obstacle("this cluster is not a standby") }
        switch standby.state {
        case .promoting, .promoted: return
        case .following where withoutSource, .switching where withoutSource:
            try await site.advance(to: .promoting, in: image)
        case .switching: return
        case .handedOver:
            guard withoutSource else {
                throw Obstacle(
                    "this cluster has handed over to cluster \(standby.link.peerClusterId). If that one "
                        + "has not been promoted, and will not be, add --without-source")
            }
            try await site.advance(to: .promoted, in: image)
        case .following:
            // The source's writes stop only for a switch that can end.
            let status = try await describe()
            if let problem = status.switchObstacle {
                throw Obstacle("\(problem). If the source is lost, add --without-source")
            }
            let source = Source(standby.link, from: site)
            do { _ = try await source.topics() } catch {
                await source.close()
                throw Obstacle(
                    "the source does not respond: \(sentence(error)). If it is lost, add --without-source"
                )
            }
            await source.close()
            try await site.advance(to: .switching, in: image)
        }
    }
}

extension ManageStandbyResponse {
    /// What the metadata says, without the secret.
    init(of image: MetadataImage) {
        self.init()
        guard let standby = image.standby else { return }
        (state, peerClusterId) = (standby.state.rawValue, standby.link.peerClusterId)
        (servers, included, excluded) = (
            standby.link.servers, standby.link.included, standby.link.excluded
        )
        doubtfulTransactions = standby.point.doubtfulTransactions
        doubtfulCount = standby.point.doubtfulCount
        incompleteTopics = standby.point.incompleteTopics
    }
}
