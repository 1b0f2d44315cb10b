internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The requests of `apus archive verify`, `skip-lost` and `recreate`, in the order in which `apus` sends them.
extension ArchiveOperator {
    /// Returns the advice that the command ends with.
    func verify(_ name: String?, skipsLost: Bool) throws(Violation) -> [Advice] {
        var advice: [Advice] = []
        for topic in try topics() where name == nil || topic.name == name {
            for index in topic.partitions.map(\.partitionIndex).sorted() {
                var request = VerifyArchiveRequest()
                (request.topic, request.partitionIndex) = (topic.name ?? "", index)
                var lost: [VerifyArchiveResponse.Loss] = []
                try seed.persist("\(request.topic)-\(index) is verified: \(lastObstacle)") {
                    () throws(Violation) in
                    lastObstacle = ""
                    guard let found = try verify(request, skipsLost: skipsLost) else {
                        if isToldToResume { return true }
                        let needsFolder = try complaints().flatMap(Advice.all).contains(.recreate)
                        if needsFolder { _ = try recreate() }
                        return false
                    }
                    lost = found
                    return true
                }
                if isToldToResume { return [.resume] }
                hear(lost.map { "\(request.topic)-\(index): lost: \($0.text)" })
                if !lost.isEmpty { advice.append(.skipLost(topic: topic.name)) }
            }
        }
        return advice
    }

    /// Returns the advice that the command ends with.
    func recreate() throws(Violation) -> [Advice] {
        try seed.persist("the folder is created again: \(lastObstacle)") { () throws(Violation) in
            lastObstacle = ""
            return try ask(1, to: .recreate, 0..<0, VerifyArchiveRequest()) != nil || isToldToResume
        }
        return isToldToResume ? [.resume] : [.verify(topic: nil)]
    }

    private var isToldToResume: Bool { Advice.all(in: lastObstacle).contains(.resume) }

    /// Returns what stays lost; nil if the command has to be run again.
    private func verify(_ request: VerifyArchiveRequest, skipsLost: Bool) throws(Violation)
        -> [VerifyArchiveResponse.Loss]?
    {
        let topic = try topics().first { $0.name == request.topic }
        guard
            let partition = topic?.partitions.first(where: {
                $0.partitionIndex == request.partitionIndex
            }),
            let first = try ask(
                partition.leaderId, to: .verify, 0..<(skipsLost ? 0 : .max), request)
        else { return nil }
        var lost = first.losses.filter { !$0.isRepaired }
        var longest = (broker: partition.leaderId, start: first.localStartOffset)
        /// Has a replica go over the losses, and then asks the leader what is left.
        func revisit(at broker: Int32, _ action: VerifyAction) throws(Violation) -> Bool {
            if lost.isEmpty { return true }
            for range in lost.ranges {
                guard let response = try ask(broker, to: action, range, request) else {
                    return false
                }
                if response.localStartOffset < longest.start {
                    longest = (broker, response.localStartOffset)
                }
            }
            try scene.pass(milliseconds: 100)
            guard let last = try ask(partition.leaderId, to: .verify, 0..<0, request) else {
                return false
            }
            lost = last.losses.filter { !$0.isRepaired }
            return true
        }
        for follower in partition.replicaNodes where follower != partition.leaderId {
            guard try revisit(at: follower, .verify) else { return nil }
        }
        guard skipsLost else { return lost }
        hear(lost.map { "\(request.topic)-\(request.partitionIndex): lost: \($0.text)" })
        return try revisit(at: longest.broker, .skipLost) && lost.isEmpty ? [] : nil
    }

    /// nil if the broker could not check or repair. If it says that the bucket is missing, that is created.
    private func ask(
        _ broker: Int32, to action: VerifyAction, _ offsets: Range<Int64>,
        _ subject: VerifyArchiveRequest
    ) throws(Violation) -> VerifyArchiveResponse? {
        guard broker > 0 else { return nil }
        var request = subject
        (request.action, request.timeoutMs) = (action.rawValue, 2000)
        (request.startOffset, request.endOffset) = (offsets.lowerBound, offsets.upperBound)
        request.run = UUID128(high: 1, low: seed.random.next())
        let response = try seed.insist(on: request, version: 0) {
            BrokerID(broker)
        } until: {
            $0.errorCode != ErrorCode.requestTimedOut.rawValue
        }
        if response.errorCode == 0, response.repairProblem == nil { return response }
        lastObstacle =
            response.errorMessage ?? response.repairProblem ?? "error \(response.errorCode)"
        scene.trace?(.info, "the operator cannot \(action) at broker \(broker): \(lastObstacle)")
        if Advice.all(in: lastObstacle).contains(.createBucket) { seed.check.bucket.exists = true }
        return nil
    }
}

extension [VerifyArchiveResponse.Loss] {
    /// Neighbours are joined.
    fileprivate var ranges: [Range<Int64>] {
        reduce(into: []) { ranges, loss in
            let isJoined = ranges.last?.upperBound == loss.startOffset
            let start = isJoined ? ranges.removeLast().lowerBound : loss.startOffset
            ranges.append(start..<Swift.max(start, loss.endOffset))
        }
    }
}
