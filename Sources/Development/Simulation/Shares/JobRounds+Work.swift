internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// One turn of a round: produce, heartbeat, fetch, acknowledge, describe.
extension JobRounds {
    private var leader: LeaderTerm? { term(of: partition(jobs.topic)) }

    func work() {
        produce { [self] in
            heartbeat { [self] _ in
                // Jobs pile up now and then, so that compaction and retention get ahead of the group.
                guard let topicID, batchesLeft == 0 || random.chance(2) else { return describe() }
                fetch(from: topicID)
            }
        }
    }

    private func produce(then next: @escaping () -> Void) {
        guard batchesLeft > 0, let leader else { return next() }
        let (batch, numbers) = jobs.batch(&random, at: scene.agenda.clock.wall())
        var request = ProduceRequest(batch, to: jobs.topic)
        request.timeoutMs = 1000
        link.ask(Int32(leader.node), request, version: 12) { [self] result in
            let response = try? result.get().responses.first?.partitionResponses.first
            if succeeded(response?.errorCode, "Produce"), let response {
                jobs.confirm(numbers, from: response.baseOffset)
                batchesLeft -= 1
            }
            next()
        }
    }

    /// Each fetch opens a session, which leaves the member's locks alone.
    private func fetch(from topic: TopicID) {
        guard let term = leader else { return describe() }
        var request = ShareFetchRequest()
        (request.groupId, request.memberId, request.topics) = (Self.group, memberID, [.init()])
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [.init()])
        (request.maxWaitMs, request.minBytes, request.maxRecords) = (
            200, 1, Int32(1 + random.below(8))
        )
        link.ask(Int32(term.node), request, version: 1) { [self] result in
            guard let part = try? result.get().responses.first?.partitions.first,
                case .bytes(let bytes)? = part.records, let first = part.acquiredRecords.first
            else { return describe() }
            firstDue = firstDue ?? first.firstOffset
            let records = (try? LoggedRecord.all(in: bytes)) ?? []
            let held = part.acquiredRecords.flatMap { $0.firstOffset...$0.lastOffset }.map {
                offset in
                (
                    offset: offset,
                    job: records.first { $0.offset == offset }?.value?.text.flatMap { Int($0) }
                )
            }
            acknowledge(held, in: topic, from: term)
        }
    }

    private func acknowledge(
        _ held: [(offset: Int64, job: Int?)], in topic: TopicID, from term: LeaderTerm
    ) {
        let choices: [AcknowledgeType] = [.accept, .accept, .accept, .release, .release, .reject]
        var (part, rejected) = (ShareAcknowledgeRequest.AcknowledgePartition(), [Int]())
        for (offset, job) in held {
            let type = job == nil ? .gap : choices[random.below(choices.count)]
            if let job, type == .accept { jobs.accepted.insert(job) }
            if let job, type == .reject { rejected.append(job) }
            var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
            (batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes) = (
                offset, offset, [type.rawValue]
            )
            part.acknowledgementBatches.append(batch)
        }
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId, request.shareSessionEpoch) = (Self.group, memberID, 1)
        request.topics = [.init()]
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [part])
        scene.trace?(
            .debug,
            "\(memberID) acknowledges \(part.acknowledgementBatches.map { ($0.firstOffset, $0.acknowledgeTypes) })"
        )
        link.ask(Int32(term.node), request, version: 1) { [self] result in
            let code = try? result.get().responses.first?.partitions.first?.errorCode
            // Another leader does not know of the delivery, and confirms whatever is below its start offset.
            if code == 0, leader == term { jobs.rejected.formUnion(rejected) }
            describe()
        }
    }
}
