internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// The states of a standby, and of its source.
///
///     (none, promoted, handedOver) --start--> following --> switching --> promoting --> promoted
///                                                 '--------------------------^
///     (none, promoted) --handOver--> handedOver --> promoted
///
/// Each request names the standby as its sender knows it, and is refused if that is out of date. So only one of two keepers
/// stores a point, and none does after a promotion.
extension ControllerMachine {
    /// The least distance between the producer ids of two sites. No cluster gives out so many.
    private static let producerIDGap: Int64 = 1 << 40

    package func alterStandby(
        _ request: AlterStandbyRequest, _ context: DecisionContext
    ) -> Decision<AlterStandbyResponse> {
        var response = AlterStandbyResponse()
        do throws(Refusal) {
            let records = try records(request, context, problems: &response.problems)
            do { _ = try image.applying(records, at: context.nextOffset, epoch: .none) } catch {
                throw Refusal(.invalidRequest, "The standby cannot be changed so: \(error).")
            }
            return Decision(response, records: records)
        } catch {
            return Decision(request.refused(error))
        }
    }

    private func records(
        _ request: AlterStandbyRequest, _ context: DecisionContext, problems: inout [String]
    ) throws(Refusal) -> [MetadataRecord] {
        let standby = image.standby
        guard request.knownState == standby?.state.rawValue ?? -1,
            request.knownFirstProducerId == standby?.link.firstProducerId ?? 0
        else { throw Self.outdatedStandby }
        guard let given = try? request.records.map({ try MetadataRecord.decode($0.value).record })
        else { throw Refusal(.invalidRequest, "A record cannot be read.") }
        switch (StandbyChange(rawValue: request.change), standby, given.first) {
        case (.start?, _, .standby(let link)?):
            return try recordsEnablingStandby(context) + recordsStarting(link, request, context)
        case (.handOver?, _, .standby(let link)?):
            return try recordsEnablingStandby(context) + recordsHandingOver(link)
        case (.advance?, let standby?, nil):
            return try [recordAdvancing(standby, to: StandbyState(rawValue: request.nextState))]
        case (.followTopics?, let standby?, nil) where standby.isCopying:
            return recordsFollowing(request.topics, standby, context, problems: &problems)
        case (.storePoint?, let standby?, .standbyPoint(var point)?) where standby.isStandby:
            guard request.knownPoint == standby.point.number else { throw Self.outdatedStandby }
            point.number = standby.point.number + 1
            // A copy may have been deleted since.
            let marks = given.filter {
                guard case .standbyTopic(let record) = $0 else { return false }
                return standby.topics[record.topicId]?.sourceID == record.sourceTopicId
            }
            let renewals = request.renewals.compactMap { renewal in
                image.topic(renewal.topicId)?[PartitionIndex(renewal.partition)].map {
                    renewing($0, of: renewal.topicId, above: renewal.sourceEpoch)
                }
            }
            return [.standbyPoint(point)] + marks + renewals
        case (.copyRights?, let standby?, _) where standby.isCopying && given.allSatisfy(\.isRight):
            return given
        default: throw Refusal(.invalidRequest, "A standby knows no such change.")
        }
    }

    private static var outdatedStandby: Refusal {
        Refusal(.invalidUpdateVersion, "The state of the standby has changed meanwhile.")
    }

    /// A node without the feature would take writes to the copies.
    private func recordsEnablingStandby(
        _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        let name = SupportedFeatures.standby.name
        if image.features[name] != nil { return [] }
        do throws(Refusal) {
            guard image.metadataVersion.hasControllers else {
                throw Refusal(
                    .invalidRequest, "It needs metadata.version \(MetadataVersion.withControllers)."
                )
            }
            try checkSupport(of: name, at: 1, context)
        } catch {
            throw Refusal(
                .invalidRequest, "Every node must run a release with standbys. \(error.message)")
        }
        return [.featureLevel(.init(FeatureLevel(name: name, level: 1)))]
    }

    private func recordsStarting(
        _ asked: StandbyRecord, _ request: AlterStandbyRequest, _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        var link = asked
        link.state = StandbyState.following.rawValue
        let isSameSource = image.standby?.link.peerClusterId == link.peerClusterId
        if let standby = image.standby, standby.isStandby {
            guard standby.isCopying, isSameSource else {
                throw Refusal(
                    .invalidRequest,
                    standby.isCopying
                        ? "This cluster is a standby of cluster \(standby.link.peerClusterId), and "
                            + "that address belongs to cluster \(link.peerClusterId)."
                        : "This cluster is being promoted. Wait until that has ended.")
            }
            link.firstProducerId = standby.link.firstProducerId
            link.sharedProducerIds = standby.link.sharedProducerIds
            return [.standby(link)] + (request.setsAside ? recordsCuttingDiverged(standby) : [])
        }
        let own = image.nextProducerID.rawValue
        let used = max(own, request.sourceNextProducerId)
        guard used < 1 << 61 else {
            throw Refusal(.invalidRequest, "The producer ids are used up.")
        }
        // The random part keeps two standbys of one source apart.
        let spread = Int64(context.random.next() % UInt64(16 * Self.producerIDGap))
        link.firstProducerId = used + Self.producerIDGap + spread
        if request.sourceFirstProducerId >= own {
            link.sharedProducerIds = 0
        } else {
            link.sharedProducerIds = isSameSource ? image.standby?.link.sharedProducerIds ?? 0 : own
        }
        var ids = ProducerIdsRecord()
        (ids.brokerId, ids.nextProducerId) = (-1, link.firstProducerId)
        let point = StandbyPointRecord.with { $0.number = (image.standby?.point.number ?? 0) + 1 }
        // What has been handed over goes on refusing writes, also if it never becomes a copy.
        let kept = image.topicsByName.filter {
            image.standby?.state == .handedOver && image.standby?.choice.contains($0.name) == true
        }
        return [.standby(link), .standbyPoint(point), .producerIds(ids)]
            + kept.prefix(Self.recordLimit).map {
                .standbyTopic(.init($0.id, source: $0.id, marks: []))
            }
    }

    private func recordsCuttingDiverged(_ standby: StandbyImage) -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        for (id, copy) in zip(standby.topics.keys, standby.topics.values) {
            for (partition, mark) in zip(image.topic(id)?.partitions ?? [], copy.marks)
            where mark.phase == .diverged && records.count < Self.recordLimit {
                let marks = [(partition.index, mark.cutting(at: mark.cut))]
                records.append(.standbyTopic(.init(id, source: copy.sourceID, marks: marks)))
                records.append(renewing(partition, of: id, above: -1))
            }
        }
        return records
    }

    private func recordsHandingOver(_ asked: StandbyRecord) throws(Refusal) -> [MetadataRecord] {
        if let standby = image.standby, standby.state != .promoted {
            guard standby.state == .handedOver, standby.link.peerClusterId == asked.peerClusterId
            else {
                let state = standby.isStandby ? "is itself a standby of" : "has handed over to"
                throw Refusal(
                    .invalidRequest, "The source \(state) cluster \(standby.link.peerClusterId).")
            }
        }
        var link = StandbyRecord()
        (link.state, link.peerClusterId) = (StandbyState.handedOver.rawValue, asked.peerClusterId)
        (link.included, link.excluded) = (asked.included, asked.excluded)
        link.firstProducerId = image.standby?.link.firstProducerId ?? 0
        return [.standby(link)]
    }

    private func recordAdvancing(
        _ standby: StandbyImage, to next: StandbyState?
    ) throws(Refusal) -> MetadataRecord {
        var link = standby.link
        switch (standby.state, next) {
        case (.following, .switching?): break
        case (.following, .promoting?), (.switching, .promoting?):
            (link.settings, link.files) = ([], [])
        case (.promoting, .promoted?), (.handedOver, .promoted?): break
        default: throw Self.outdatedStandby
        }
        link.state = next?.rawValue ?? link.state
        return .standby(link)
    }

    /// The partition with a new leader epoch, which is well above the source's. Its offsets may jump, so it has no ceiling.
    func renewing(_ partition: PartitionImage, of topic: TopicID, above sourceEpoch: Int32)
        -> MetadataRecord
    {
        var record = partition.record(
            of: topic, withDirectories: image.metadataVersion.recordsDirectories)
        record.leaderEpoch = max(record.leaderEpoch &+ 1, Self.leaderEpoch(above: sourceEpoch))
        record.partitionEpoch &+= 1
        record.recoveryDetails.ceiling = .zero
        return .partition(record)
    }

    static func leaderEpoch(above sourceEpoch: Int32) -> Int32 {
        min(max(sourceEpoch, 0), .max - 2 * StandbyImage.epochGap) + StandbyImage.epochGap
    }

    /// Throws for a change that only the source may make.
    func checkTakesWrites(_ topic: String) throws(Refusal) {
        guard image.refusesWrites(to: topic) else { return }
        throw Refusal(
            .policyViolation, "Topic '\(topic)' belongs to another site; see apus standby status.")
    }

    /// Without the feature, the copies would take writes.
    func checkNoStandby() throws(Refusal) {
        guard let state = image.standby?.state, state != .promoted else { return }
        throw Refusal(
            .invalidUpdateVersion, "The cluster is a standby, or has handed over. Promote it first."
        )
    }
}

extension MetadataRecord {
    fileprivate var isRight: Bool {
        switch self {
        case .config(let setting): setting.resourceType == ConfigResourceType.group.rawValue
        case .accessControlEntry, .removeAccessControlEntry, .clientQuota, .userScramCredential,
            .removeUserScramCredential, .standbyRight:
            true
        default: false
        }
    }
}
