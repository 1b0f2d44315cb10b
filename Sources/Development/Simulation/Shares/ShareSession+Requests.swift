internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// ShareFetch and ShareAcknowledge, and what their responses must look like.
extension ShareSession {
    private typealias Batch = (first: Int64, last: Int64, types: [Int8])

    /// Consecutive offsets form a batch, which has one type if they all have the same.
    private static func batches(_ acknowledgements: [ShareHistory.Acknowledgement]) -> [Batch] {
        var batches: [Batch] = []
        for acknowledgement in acknowledgements {
            let offset = acknowledgement.delivery.offset
            if batches.last?.last != offset - 1 { batches.append((offset, offset, [])) }
            batches[batches.count - 1].last = offset
            batches[batches.count - 1].types.append(acknowledgement.type.rawValue)
        }
        return batches.map { Set($0.types).count == 1 ? ($0.first, $0.last, [$0.types[0]]) : $0 }
    }

    private static func renews(_ acknowledgements: Acknowledgements) -> Bool {
        acknowledgements.values.joined().contains { $0.type == .renew }
    }

    func acknowledge(_ acknowledgements: Acknowledgements) {
        var topic = ShareAcknowledgeRequest.AcknowledgeTopic()
        topic.topicId = member.topicID
        topic.partitions = acknowledgements.keys.sorted().map { index in
            var part = ShareAcknowledgeRequest.AcknowledgePartition()
            part.partitionIndex = Int32(index)
            part.acknowledgementBatches = Self.batches(acknowledgements[index] ?? []).map {
                var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
                (batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes) = $0
                return batch
            }
            return part
        }
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId) = (ShareRules.group, memberID)
        (request.shareSessionEpoch, request.isRenewAck) = (epoch, Self.renews(acknowledgements))
        request.topics = acknowledgements.isEmpty ? [] : [topic]
        if epoch == -1 { notePartings(from: Array(ledger.histories.indices)) }
        trace("acknowledges", acknowledgements)
        send(request) { [self] response, exchanges in
            guard let response, succeeded(response.errorCode, acknowledgements) else {
                return
            }
            let codes = response.responses.flatMap(\.partitions).map {
                ($0.partitionIndex, $0.errorCode)
            }
            settle(acknowledgements, codes, exchanges)
        }
    }

    func fetch(_ wanted: [Int], acknowledging acknowledgements: Acknowledgements) {
        var request = ShareFetchRequest()
        (request.groupId, request.memberId) = (ShareRules.group, memberID)
        (request.shareSessionEpoch, request.isRenewAck) = (epoch, Self.renews(acknowledgements))
        request.shareAcquireMode = habits.isRecordLimit ? 1 : 0
        request.maxBytes = 0
        if !request.isRenewAck {
            (request.maxWaitMs, request.minBytes, request.maxBytes) = (500, 1, habits.maxBytes)
            request.maxRecords = member.isSteady ? max(habits.maxRecords, 30) : habits.maxRecords
            request.batchSize = random.chance(2) ? request.maxRecords : 2
        }
        var topic = ShareFetchRequest.FetchTopic()
        topic.topicId = member.topicID
        topic.partitions = Set(wanted).subtracting(partitions).union(acknowledgements.keys).sorted()
            .map { Self.partition($0, acknowledgements[$0] ?? []) }
        request.topics = topic.partitions.isEmpty ? [] : [topic]
        var forgotten = ShareFetchRequest.ForgottenTopic()
        forgotten.topicId = member.topicID
        forgotten.partitions = partitions.filter { !wanted.contains($0) }.map { Int32($0) }
        if epoch > 0, !forgotten.partitions.isEmpty { request.forgottenTopicsData = [forgotten] }
        notePartings(
            from: epoch > 0 ? forgotten.partitions.map { Int($0) } : Array(ledger.histories.indices)
        )
        partitions = wanted
        trace("fetches \(wanted), at most \(request.maxRecords)", acknowledgements)
        send(request) { [self, request] response, exchanges in
            guard let response else {
                for index in wanted { ledger.histories[index].lose(exchanges[index]) }
                return
            }
            guard succeeded(response.errorCode, acknowledgements) else { return }
            let parts = response.responses.flatMap(\.partitions)
            settle(
                acknowledgements, parts.map { ($0.partitionIndex, $0.acknowledgeErrorCode) },
                exchanges)
            let count = parts.reduce(0) { $0 + take($1, exchanges[Int($1.partitionIndex)]) }
            let isExact = habits.isRecordLimit || request.isRenewAck
            scene.judge.require(
                count == 0 || !wanted.isEmpty && (!isExact || count <= request.maxRecords),
                "\(memberID) gets \(count) records, and asked for \(request.maxRecords) of \(wanted)"
            )
            scene.judge.require(
                count == 0 || response.acquisitionLockTimeoutMs == ledger.rules.lockDuration,
                "\(memberID) is told that locks last \(response.acquisitionLockTimeoutMs) ms")
        }
    }

    private func notePartings(from indices: [Int]) {
        for index in indices { ledger.histories[index].partings[memberID] = scene.agenda.now }
    }

    private static func partition(
        _ index: Int, _ acknowledgements: [ShareHistory.Acknowledgement]
    ) -> ShareFetchRequest.FetchPartition {
        var part = ShareFetchRequest.FetchPartition()
        part.partitionIndex = Int32(index)
        part.acknowledgementBatches = batches(acknowledgements).map {
            var batch = ShareFetchRequest.AcknowledgementBatch()
            (batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes) = $0
            return batch
        }
        return part
    }

    // MARK: Responses

    /// Takes the code of a whole response.
    private func succeeded(_ code: Int16, _ acknowledgements: Acknowledgements)
        -> Bool
    {
        if code == 0 { return true }
        scene.trace?(.debug, "\(memberID) gets error \(code) from node \(node.id)")
        switch ErrorCode(rawValue: code) {
        case .shareSessionNotFound, .invalidShareSessionEpoch:
            scene.judge.require(
                scene.judge.excuse(.lostShareSession, if: mayBeGone),
                "\(memberID) loses its session with error \(code)")
            for (index, list) in acknowledgements { ledger.histories[index].withdraw(list) }
        default: scene.judge.accuse("\(memberID): a request fails with error \(code)")
        }
        forgetSession()
        return false
    }

    private func settle(
        _ acknowledgements: Acknowledgements, _ codes: [(partition: Int32, code: Int16)],
        _ exchanges: [ShareExchange]
    ) {
        for (index, list) in acknowledgements.sorted(by: { $0.key < $1.key }) {
            guard let code = codes.first(where: { $0.partition == index })?.code else {
                return scene.judge.accuse("\(memberID) gets no result for partition \(index)")
            }
            scene.trace?(.debug, "\(memberID) has acknowledged partition \(index): code \(code)")
            ledger.histories[index].settle(list, code: code, by: exchanges[index])
        }
    }

    /// Returns the number of acquired records.
    private func take(_ part: ShareFetchResponse.PartitionData, _ fetch: ShareExchange) -> Int {
        let history = ledger.histories[Int(part.partitionIndex)]
        if !member.succeeded(part.errorCode, "ShareFetch") {
            scene.trace?(
                .debug, "\(memberID): error \(part.errorCode) in partition \(history.partition)")
            member.refreshLeaders()
            isHeldBack = true
        }
        var records: [LoggedRecord] = []
        if case .bytes(let bytes)? = part.records {
            do throws(BatchError) { records = try LoggedRecord.all(in: bytes) } catch {
                scene.judge.accuse("\(memberID): \(error)")
            }
        }
        var (rest, count) = (records[...], 0)
        for range in part.acquiredRecords {
            scene.trace?(
                .debug,
                "\(memberID) gets \(history.partition):\(range.firstOffset)-\(range.lastOffset), "
                    + "count \(range.deliveryCount), from node \(node.id)")
            for offset in stride(from: range.firstOffset, through: range.lastOffset, by: 1) {
                rest = rest.drop { $0.offset < offset }
                // Nothing is compacted, and a client would have to acknowledge each offset of an empty batch.
                guard let record = rest.popFirst(), record.offset == offset else {
                    scene.judge.accuse(
                        "\(history.name(offset)) is acquired twice or without its record")
                    return count
                }
                held[history.partition][offset] = history.deliver(
                    offset, count: range.deliveryCount,
                    value: record.isControl ? nil : record.value,
                    by: fetch)
                history.requireDue(record)
                count += 1
            }
        }
        return count
    }

    private func trace(_ what: @autoclosure () -> String, _ acknowledgements: Acknowledgements) {
        guard let trace = scene.trace else { return }
        let lists = acknowledgements.sorted { $0.key < $1.key }.flatMap { index, list in
            Self.batches(list).map { "\(index):\($0.first)-\($0.last) \($0.types)" }
        }
        trace(.debug, "\(memberID) at node \(node.id), epoch \(epoch), \(what()) \(lists)")
    }
}
