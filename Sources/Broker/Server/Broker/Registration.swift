internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSecurity
internal import ApusSettings
internal import ApusWireProtocol

/// Makes a broker that starts known to the cluster: where its replicas lie, its listeners and log
/// directories, that it is alive and able to lead.
///
/// Steps, each after the one before is committed: the metadata is known here;
/// replicas that may lie in a missing log directory are marked; the broker is registered;
/// the controller learns where the other replicas lie; the broker is unfenced; topics of an embedded store are adopted.
///
/// A start may end after any of them. Only the last registration shows that a directory is missing, so
/// replicas that may lie there are marked before it is replaced.
struct Registration: Sendable {
    typealias Done = @Sendable (Result<BrokerEpoch, StartError>) -> Void

    /// Between two questions whether the broker may lead, or has caught up enough to register, in milliseconds.
    private static let pause: Int64 = 10
    /// As long as another process seems to be this broker: between two attempts to register, and after how
    /// long the start gives up, in milliseconds. A session may be as long as that.
    private static let (successionPause, successionTimeout): (Int64, Int64) = (200, 60_000)

    let configuration: BrokerConfiguration
    /// What clients are told, ports filled in.
    let advertised: [ListenerAddress]
    let storage: Storage
    let member: MetadataMember

    private var node: BrokerID { configuration.nodeID }

    /// Calls `done` with the broker's epoch when it leads what it can lead.
    func run(_ done: @escaping Done) {
        // The first record that is known to be committed comes with all that were before.
        member.feed.whenApplied(Offset(1)) { replay in
            do throws(StartError) {
                let image = replay.published
                let survey = try ReplicaSurvey(storage, image, node: node)
                storage.dropOutdatedNotes(of: node, in: image)
                storage.carryOverSyncedLogs(of: node, in: image)
                let known = image.broker(node)?.epoch ?? BrokerEpoch.none
                assign(survey.request(from: node, known, ofLost: true), done) {
                    register(done) { epoch in
                        assign(survey.request(from: node, epoch, ofLost: false), done) {
                            unfence(epoch, done) {
                                survey.log(storage)
                                adoptTopics(done) { done(.success(epoch)) }
                            }
                        }
                    }
                }
            } catch {
                done(.failure(error))
            }
        }
    }

    private func assign(
        _ request: AssignReplicasToDirsRequest?, _ done: @escaping Done,
        then next: @escaping @Sendable () -> Void
    ) {
        guard let (first, rest) = request?.split() else { return next() }
        ask(first, done) { _ in assign(rest, done, then: next) }
    }

    private var missingBucket: String? {
        guard configuration.archive == nil, SupportedFeatures.hasArchives(member.feed.image) else {
            return nil
        }
        return "the cluster uses tiered storage, so this broker needs remote.storage.url too"
    }

    /// - Parameter refused: since when another process seems to be this broker.
    private func register(
        _ done: @escaping Done, refused: MonotonicTime? = nil,
        then next: @escaping @Sendable (BrokerEpoch) -> Void
    ) {
        // The metadata may have caught up since the last attempt.
        let image = member.feed.image
        storage.carryOverSyncedLogs(of: node, in: image)
        ask(request(knowing: image), done) { response in
            let code = ErrorCode(rawValue: response.errorCode) ?? .unknownServerError
            switch code {
            case .noError:
                if let feature = SupportedFeatures.unsupported(in: member.feed.image) {
                    storage.world.log(.warn, SupportedFeatures.refusal(of: feature))
                }
                storage.inheritSyncedLogs(from: response.predecessor)
                next(BrokerEpoch(response.brokerEpoch))
            case .staleBrokerEpoch:
                after(Self.pause) { register(done, refused: refused, then: next) }
            case .unsupportedVersion:
                let reason =
                    SupportedFeatures.unsupported(in: member.feed.image)
                    .map(SupportedFeatures.refusal) ?? missingBucket
                done(
                    .failure(
                        .metadata("the controller refused this broker: \(reason ?? "\(code)")")))
            case .duplicateBrokerRegistration:
                let now = storage.world.clock.monotonic()
                let since = refused ?? now
                let text = "another process is broker \(node), with other log directories"
                if now >= since.adding(milliseconds: Self.successionTimeout) {
                    return done(
                        .failure(.metadata("\(text): stop it, or give this one another id")))
                }
                // Kafka's controllers keep the session of a process that has stopped.
                let isOwn = member.feed.image.broker(node)?.directories
                    .contains(where: storage.directoryIDs.contains)
                if refused == nil, isOwn == true {
                    storage.world.log(.info, "waiting for the session of the last process to end")
                } else if refused == nil {
                    storage.world.log(.warn, "\(text); this one waits for the end of its session")
                }
                after(Self.successionPause) { register(done, refused: since, then: next) }
            default: done(.failure(.metadata("the controller refused this broker: \(code)")))
            }
        }
    }

    private func after(_ milliseconds: Int64, _ body: @escaping @Sendable () -> Void) {
        let loop = member.quorum.loop
        loop.execute {
            _ = loop.schedule(at: loop.now.adding(milliseconds: milliseconds), body)
        }
    }

    private func unfence(
        _ epoch: BrokerEpoch, _ done: @escaping Done, then next: @escaping @Sendable () -> Void
    ) {
        // Who knows of its registration is caught up.
        member.feed.whenApplied(Offset(epoch.rawValue + 1)) { replay in
            let applied = replay.published.provenance.offset
            ask(BrokerHeartbeatRequest(node, epoch, applied: applied), done) { response in
                if response.errorCode == 0, !response.isFenced { return next() }
                after(Self.pause) { unfence(epoch, done, then: next) }
            }
        }
    }

    private func adoptTopics(_ done: @escaping Done, then next: @escaping @Sendable () -> Void) {
        // An embedded store has all of its topics in one place, so there is one broker.
        let topics =
            configuration.quorum.isAlone && member.controller.isActive
            ? storage.topicsToAdopt(member.feed.image) : []
        let adoptions = Gathered<Void>(topics.count) { _ in next() }
        for (index, topic) in topics.enumerated() {
            member.controller.submit(
                { machine, _ in machine.adoptTopic(topic, on: node) },
                answer: { result in
                    if case .failure(let refusal) = result {
                        done(.failure(.metadata("topic \(topic.name): \(refusal.message)")))
                    } else {
                        adoptions.put((), at: index)
                    }
                })
        }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func ask<Request: ControllerRequest>(
        _ request: Request, _ done: @escaping Done,
        then next: @escaping @Sendable (Request.Response) -> Void
    ) {
        member.channel.ask(request) { result in
            switch result {
            // The controller's disk is full or has failed: it gets room, or a successor.
            case _ where result.isStorageError && !configuration.quorum.isAlone:
                after(Self.successionPause) { ask(request, done, then: next) }
            case .success(let response): next(response)
            // A majority of the quorum may still be to come.
            case .failure(let refusal) where refusal.code == .requestTimedOut:
                ask(request, done, then: next)
            case .failure(let refusal):
                done(
                    .failure(
                        .metadata("the controller does not take this broker: \(refusal.message)")))
            }
        }
    }

    /// What it says of losses holds only after the incarnation that `image` has, so the controller refuses it after any other.
    private func request(knowing image: MetadataImage) -> BrokerRegistrationRequest {
        var request = BrokerRegistrationRequest()
        request.brokerId = configuration.nodeID.rawValue
        request.clusterId = image.clusterID
        request.incarnationId = storage.incarnation
        request.seenEpoch = image.broker(node)?.epoch ?? BrokerEpoch.none
        request.rack = configuration.rack
        request.logDirs = storage.partitionPlaces(configuration).map { storage.directoryIDs[$0] }
        let lost = storage.replicasWithKnownLoss(of: node, in: image)
        request.replicasWithKnownLoss = lost
        let last = image.broker(node).flatMap {
            storage.hasAll(of: $0) && !storage.hasLoss && lost.isEmpty ? $0.epoch : nil
        }
        request.previousBrokerEpoch = (last ?? .none).rawValue
        request.replicasWithPossibleLoss = storage.replicasWithPossibleLoss(
            of: node, in: image)
        request.features = configuration.supportedFeatures.map { .init($0) }
        request.features.append(
            .with { ($0.name, $0.maxSupportedVersion) = (BrokerImage.recoveryFeature, 1) })
        if configuration.isSet(MetadataImage.minimumSetting) {
            let name = ReplicationDefaults.ownMinimumFeature
            let minimum = Int16(clamping: configuration.topicDefaults.minInSyncReplicas)
            request.features.append(.with { ($0.name, $0.maxSupportedVersion) = (name, minimum) })
        }
        if configuration.sendsKeepAlives {
            request.features.append(
                .with { ($0.name, $0.maxSupportedVersion) = (BrokerSilences.featureName, 1) })
        }
        request.listeners = advertised.messages { entry, listener in
            entry.name = listener.name
            entry.host = listener.host
            entry.port = listener.port
            entry.securityProtocol =
                configuration.addresses.securityProtocol(of: listener.name).rawValue
        }
        return request
    }
}

extension Result where Success: ResponseMessage, Failure == Refusal {
    fileprivate var isStorageError: Bool {
        switch self {
        case .failure(let refusal): return refusal.code == .kafkaStorageError
        case .success(let response):
            var isFound = false
            response.forEachErrorCode(version: Success.versions.upperBound) { code in
                if code == ErrorCode.kafkaStorageError.rawValue { isFound = true }
            }
            return isFound
        }
    }
}

extension BrokerHeartbeatRequest {
    /// Of a broker that wants to lead.
    init(_ broker: BrokerID, _ epoch: BrokerEpoch, applied: Offset) {
        self.init()
        brokerId = broker.rawValue
        brokerEpoch = epoch.rawValue
        currentMetadataOffset = applied.rawValue
    }
}
