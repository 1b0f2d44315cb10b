internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Reads the offsets of this broker's groups for a point, and gives them those of a point.
extension StandbyWork {
    /// Offsets in one append. Each may have 4 KB of metadata.
    private static let appendLimit = 200

    func readOffsets(of choice: StandbyChoice, _ answer: @escaping Answer) {
        coordinators.groups.placedOverviews { shards in
            inBackground(answer) {
                let image = view.now.image
                let chosen = image.topicsByName.filter { choice.contains($0.name) }
                let ids = Dictionary(chosen.map { ($0.name.exact, $0.id) }) { first, _ in first }
                var response = StandbyTaskResponse()
                for (index, _, overview) in shards {
                    response.coordinators.append(.with { $0.partition = index.rawValue })
                    response.groups += Array(overview.groupsWithOffsets(after: nil)).messages {
                        group, id in
                        group.id = id
                        let positions = overview.positions(of: id).filter {
                            ids[$0.partition.topic] != nil
                        }
                        group.offsets = positions.messages { entry, position in
                            entry.topicId = ids[position.partition.topic] ?? .zero
                            entry.partition = position.partition.partition.rawValue
                            entry.offset = position.committed.rawValue
                            entry.metadata = position.metadata
                        }
                    }
                }
                return response
            }
        }
    }

    func readShares(_ answer: @escaping Answer) {
        coordinators.shares.placedOverviews { shards in
            inBackground(answer) {
                var response = StandbyTaskResponse()
                for (index, _, overview) in shards {
                    response.coordinators.append(.with { $0.partition = index.rawValue })
                    for (key, state) in overview.states where state.startOffset >= .zero {
                        var entry = StandbyTaskResponse.GroupOffset()
                        (entry.topicId, entry.partition) = (key.topic, key.partition.rawValue)
                        entry.offset = state.startOffset.rawValue
                        entry.progress = state.progress.bytes
                        response.groups.append(
                            .with { ($0.id, $0.offsets) = (key.group.text, [entry]) })
                    }
                }
                return response
            }
        }
    }

    /// A step stores offsets only while their point is the newest, so those of a former keeper cannot come late.
    func storeOffsets(ofPoint number: Int64, _ answer: @escaping Answer) {
        let (image, own) = (view.now.image, view.now.settings.nodeID)
        let isCurrent: @Sendable () -> Bool = { [view] in
            view.now.image.standby.map { $0.isStandby && $0.point.number == number } == true
        }
        guard let point = image.standby?.point, point.number == number else {
            return answer(.failure("it lags behind"))
        }
        guard let topic = image.topic(named: CoordinatorTopic.offsets) else {
            return coordinators.topicCreation.create([CoordinatorTopic.offsets]) { failures in
                answer(.failure(failures.first?.value.message ?? "it has no coordinators yet"))
            }
        }
        let parts = point.groups.filter {
            coordinators.groups.coordinator(of: $0.id, in: image) == own
        }
        .flatMap { group in
            // A share group takes deletions in a request of their own.
            [true, false].flatMap { areDeleted in
                let offsets = group.offsets.filter { ($0.offset < 0) == areDeleted }
                return stride(from: 0, to: offsets.count, by: Self.appendLimit).map {
                    (group, Array(offsets[$0...].prefix(Self.appendLimit)))
                }
            }
        }
        let gathered = Gathered<String?>(parts.count) { failures in
            if let reason = failures.compactMap({ $0 }).first { return answer(.failure(reason)) }
            guard isCurrent() else { return answer(.failure("it has a newer point")) }
            let led = topic.partitions.filter { $0.leader == own }
            answer(.with { $0.coordinators = led.messages { $0.partition = $1.index.rawValue } })
        }
        for (place, (group, offsets)) in parts.enumerated() {
            let adopted = offsets.compactMap { entry in
                image.topic(entry.topicId).map { (entry, $0.name) }
            }
            let done: @Sendable ([Int16]) -> Void = { codes in
                let code = codes.compactMap { ErrorCode(rawValue: $0) }.first { $0.isRetriable }
                guard codes.contains(ErrorCode.groupIdNotFound.rawValue), offsets[0].offset >= 0
                else {
                    return gathered.put(code.map { "group '\(group.id)': \($0)" }, at: place)
                }
                makeWay(for: group.id) { gathered.put($0, at: place) }
            }
            if group.isShareGroup {
                storeShares(adopted, of: group.id, in: image, while: isCurrent, done)
            } else {
                store(adopted, of: group.id, while: isCurrent, done)
            }
        }
    }

    /// Deletes a group of another kind that has this name, and asks for a second try. One with members stays.
    private func makeWay(for group: String, _ done: @escaping @Sendable (String?) -> Void) {
        coordinators.groups.submit(group, version: 0, client: client) {
            $0.deleteGroup(group, $1)
        } answer: { (result: Result<GroupDeletion, Refusal>) in
            let code = (try? result.get()).flatMap { ErrorCode(rawValue: $0.errorCode) }
            let stays = code == .nonEmptyGroup || code == .unsupportedVersion
            done(stays ? nil : "group '\(group)' is of another kind here")
        }
    }

    private typealias NamedOffsets = [(offset: StandbyPointRecord.GroupOffset, topic: String)]

    /// They get no leader epoch, so no consumer waits for metadata with a higher one.
    private func store(
        _ offsets: NamedOffsets, of group: String, while isCurrent: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable ([Int16]) -> Void
    ) {
        let adopted = offsets.map { entry, topic in
            AdoptedOffset(
                Offset(entry.offset),
                in: TopicPartition(topic: topic, partition: PartitionIndex(entry.partition)),
                of: entry.topicId, at: Timestamp(0), metadata: entry.metadata)
        }
        coordinators.groups.submit(group, version: 0, client: client) {
            $0.adopt(isCurrent() ? adopted : [], for: group, overwrites: true, $1)
        } answer: { (result: Result<OffsetCommitResponse, Refusal>) in
            let code = (try? result.get())?.topics.first?.partitions.first?.errorCode
            let isFinal = code == 0 || code == ErrorCode.groupIdNotFound.rawValue
            done([isFinal ? code ?? 0 : ErrorCode.coordinatorNotAvailable.rawValue])
        }
    }

    /// A share group that has members here keeps its own positions.
    private func storeShares(
        _ offsets: NamedOffsets, of group: String, in image: MetadataImage,
        while isCurrent: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable ([Int16]) -> Void
    ) {
        guard SupportedFeatures.hasShareGroups(image) else { return done([]) }
        if offsets.contains(where: { $0.offset.offset < 0 }) {
            return deleteShares(in: offsets.map(\.topic), of: group, while: isCurrent, done)
        }
        var request = AlterShareGroupOffsetsRequest()
        request.groupId = group
        request.topics = offsets.messages { topic, named in
            topic.topicName = named.topic
            topic.partitions = [named.offset].messages {
                ($0.partitionIndex, $0.startOffset) = ($1.partition, $1.offset)
                $0.progress = $1.progress
            }
        }
        let nothing = AlterShareGroupOffsetsRequest.with { $0.groupId = group }
        coordinators.groups.submit(group, version: 0, client: client) { [request] in
            $0.alterShareGroupOffsets(isCurrent() ? request : nothing, $1)
        } answer: { (result: Result<AlterShareGroupOffsetsResponse, Refusal>) in
            guard let response = try? result.get() else {
                return done([ErrorCode.coordinatorNotAvailable.rawValue])
            }
            done([response.errorCode] + response.responses.flatMap(\.partitions).map(\.errorCode))
        }
    }

    private func deleteShares(
        in topics: [String], of group: String, while isCurrent: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable ([Int16]) -> Void
    ) {
        coordinators.groups.submit(group, version: 0, client: client) { shard, call in
            var request = DeleteShareGroupOffsetsRequest()
            request.groupId = group
            request.topics = (isCurrent() ? topics : []).messages { $0.topicName = $1 }
            return shard.deleteShareGroupOffsets(request, call)
        } answer: { (result: Result<DeleteShareGroupOffsetsResponse, Refusal>) in
            guard let response = try? result.get() else {
                return done([ErrorCode.coordinatorNotAvailable.rawValue])
            }
            // Such a topic has no positions already.
            let unknown = ErrorCode.unknownTopicOrPartition.rawValue
            done(
                [response.errorCode] + response.responses.map(\.errorCode).filter { $0 != unknown })
        }
    }
}
