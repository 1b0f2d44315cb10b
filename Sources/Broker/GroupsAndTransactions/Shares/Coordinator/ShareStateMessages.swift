internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

// The five APIs of the share coordinator have one shape: a group, its topics, their partitions.
// These protocols convert all five to and from `ShareStateOperation` and `ShareStateOutcome`.

package protocol ShareStateTopic: WireMessage {
    associatedtype Part: WireMessage
    var topicId: UUID128 { get set }
    var partitions: [Part] { get set }
}

/// One partition of a request.
package protocol ShareStateRequestPart: WireMessage {
    var partition: Int32 { get set }
    func operation() throws(Refusal) -> ShareStateOperation
    /// Ignores an operation of another API.
    mutating func set(_ operation: ShareStateOperation)
}

/// One partition of a response.
package protocol ShareStateResponsePart: WireMessage {
    var partition: Int32 { get set }
    var errorCode: Int16 { get set }
    var errorMessage: String? { get set }
    func state() throws(Refusal) -> SharePartitionState
    mutating func set(_ state: SharePartitionState)
}

package protocol ShareStateRequest: RequestMessage where Response: ShareStateResponse {
    associatedtype Topic: ShareStateTopic where Topic.Part: ShareStateRequestPart
    var groupId: String { get set }
    var topics: [Topic] { get set }
}

package protocol ShareStateResponse: ResponseMessage {
    associatedtype Topic: ShareStateTopic where Topic.Part: ShareStateResponsePart
    var results: [Topic] { get set }
}

extension ShareStateRequest {
    /// - Precondition: the keys are of one group.
    package init(_ operations: [(SharePartitionKey, ShareStateOperation)]) {
        self.init()
        groupId = operations.first?.0.group.text ?? ""
        for (key, operation) in operations {
            topics.add(to: key.topic) {
                $0.partition = key.partition.rawValue
                $0.set(operation)
            }
        }
    }

    package var parts: [(key: SharePartitionKey, part: Topic.Part)] {
        topics.flatMap { topic in
            topic.partitions.map { (key(topic.topicId, $0.partition), $0) }
        }
    }

    /// What the response says of each share partition.
    package func outcomes(in response: Response) -> [SharePartitionKey: ShareStateOutcome] {
        var outcomes: [SharePartitionKey: ShareStateOutcome] = [:]
        for topic in response.results {
            for part in topic.partitions {
                let code = ErrorCode(rawValue: part.errorCode) ?? .unknownServerError
                outcomes[key(topic.topicId, part.partition)] = Result { () throws(Refusal) in
                    if code != .noError { throw Refusal(code, part.errorMessage ?? "\(code)") }
                    return try part.state()
                }
            }
        }
        return outcomes
    }

    private func key(_ topic: TopicID, _ partition: Int32) -> SharePartitionKey {
        SharePartitionKey(group: groupId.exact, topic: topic, partition: PartitionIndex(partition))
    }
}

extension ShareStateResponse {
    package init(_ outcomes: [(SharePartitionKey, ShareStateOutcome)]) {
        self.init()
        for (key, outcome) in outcomes {
            results.add(to: key.topic) { part in
                part.partition = key.partition.rawValue
                switch outcome {
                case .success(let state): part.set(state)
                case .failure(let refusal):
                    (part.errorCode, part.errorMessage) = (refusal.code.rawValue, refusal.message)
                }
            }
        }
    }
}

extension Array where Element: ShareStateTopic {
    /// Adds a partition to the last topic, or to a new one if that has another id.
    fileprivate mutating func add(to topic: TopicID, _ fill: (inout Element.Part) -> Void) {
        if last?.topicId != topic { append(.with { $0.topicId = topic }) }
        self[count - 1].partitions.append(.with(fill))
    }
}

extension Array where Element: WireRange {
    fileprivate func ranges() throws(Refusal) -> [DeliveryRange] {
        let ranges = compactMap(\.range)
        if ranges.count < count { throw Refusal(.invalidRequest, "a state batch is invalid") }
        return ranges
    }
}

/// Most responses have no state.
extension ShareStateResponsePart {
    package func state() throws(Refusal) -> SharePartitionState { .absent }
    package mutating func set(_: SharePartitionState) {}
}

extension InitializeShareGroupStateRequest: ShareStateRequest {}
extension InitializeShareGroupStateRequest.InitializeStateData: ShareStateTopic {}
extension InitializeShareGroupStateRequest.PartitionData: ShareStateRequestPart {
    package func operation() -> ShareStateOperation {
        .initialize(
            stateEpoch: stateEpoch, startOffset: Offset(startOffset),
            progress: ShareProgress(progress))
    }

    package mutating func set(_ operation: ShareStateOperation) {
        guard case .initialize(let epoch, let start, let copied) = operation else { return }
        (stateEpoch, startOffset, progress) = (epoch, start.rawValue, copied.bytes)
    }
}
extension InitializeShareGroupStateResponse: ShareStateResponse {}
extension InitializeShareGroupStateResponse.InitializeStateResult: ShareStateTopic {}
extension InitializeShareGroupStateResponse.PartitionResult: ShareStateResponsePart {}

extension ReadShareGroupStateRequest: ShareStateRequest {}
extension ReadShareGroupStateRequest.ReadStateData: ShareStateTopic {}
extension ReadShareGroupStateRequest.PartitionData: ShareStateRequestPart {
    package func operation() -> ShareStateOperation { .read(LeaderEpoch(leaderEpoch)) }

    package mutating func set(_ operation: ShareStateOperation) {
        if case .read(let epoch) = operation { leaderEpoch = epoch.rawValue }
    }
}
extension ReadShareGroupStateResponse: ShareStateResponse {}
extension ReadShareGroupStateResponse.ReadStateResult: ShareStateTopic {}
extension ReadShareGroupStateResponse.PartitionResult: ShareStateResponsePart {
    /// The response has no leader epoch.
    package func state() throws(Refusal) -> SharePartitionState {
        SharePartitionState(
            stateEpoch: stateEpoch, leaderEpoch: .none,
            startOffset: max(Offset(startOffset), .none),
            ranges: try stateBatches.ranges()
        ).with(dueSpans, sequence: sequence).whole.recounted
    }

    package mutating func set(_ state: SharePartitionState) {
        (stateEpoch, startOffset) = (state.stateEpoch, state.startOffset.rawValue)
        stateBatches = state.ranges.map(ReadShareGroupStateResponse.StateBatch.init)
        dueSpans = state.dueSpans.map(ReadShareGroupStateResponse.DueSpan.init)
        sequence = state.sequence
    }
}

extension WriteShareGroupStateRequest: ShareStateRequest {}
extension WriteShareGroupStateRequest.WriteStateData: ShareStateTopic {}
extension WriteShareGroupStateRequest.PartitionData: ShareStateRequestPart {
    package func operation() throws(Refusal) -> ShareStateOperation {
        .write(
            SharePartitionState(
                stateEpoch: stateEpoch, leaderEpoch: LeaderEpoch(leaderEpoch),
                startOffset: Offset(startOffset), deliveryCompleteCount: deliveryCompleteCount,
                ranges: try stateBatches.ranges()
            ).with(dueSpans, sequence: sequence))
    }

    package mutating func set(_ operation: ShareStateOperation) {
        guard case .write(let change) = operation else { return }
        (stateEpoch, leaderEpoch) = (change.stateEpoch, change.leaderEpoch.rawValue)
        startOffset = change.startOffset.rawValue
        deliveryCompleteCount = change.deliveryCompleteCount
        stateBatches = change.ranges.map(WriteShareGroupStateRequest.StateBatch.init)
        dueSpans = change.dueSpans.map(WriteShareGroupStateRequest.DueSpan.init)
        sequence = change.sequence
    }
}
extension WriteShareGroupStateResponse: ShareStateResponse {}
extension WriteShareGroupStateResponse.WriteStateResult: ShareStateTopic {}
extension WriteShareGroupStateResponse.PartitionResult: ShareStateResponsePart {}

extension DeleteShareGroupStateRequest: ShareStateRequest {}
extension DeleteShareGroupStateRequest.DeleteStateData: ShareStateTopic {}
extension DeleteShareGroupStateRequest.PartitionData: ShareStateRequestPart {
    package func operation() -> ShareStateOperation {
        .delete(stateEpoch: stateEpoch < 0 ? nil : stateEpoch)
    }

    package mutating func set(_ operation: ShareStateOperation) {
        if case .delete(let epoch?) = operation { stateEpoch = epoch }
    }
}
extension DeleteShareGroupStateResponse: ShareStateResponse {}
extension DeleteShareGroupStateResponse.DeleteStateResult: ShareStateTopic {}
extension DeleteShareGroupStateResponse.PartitionResult: ShareStateResponsePart {}

extension ReadShareGroupStateSummaryRequest: ShareStateRequest {}
extension ReadShareGroupStateSummaryRequest.ReadStateSummaryData: ShareStateTopic {}
extension ReadShareGroupStateSummaryRequest.PartitionData: ShareStateRequestPart {
    package func operation() -> ShareStateOperation { includesProgress ? .copy : .summary }

    package mutating func set(_ operation: ShareStateOperation) {
        includesProgress = operation == .copy
    }
}
extension ReadShareGroupStateSummaryResponse: ShareStateResponse {}
extension ReadShareGroupStateSummaryResponse.ReadStateSummaryResult: ShareStateTopic {}
extension ReadShareGroupStateSummaryResponse.PartitionResult: ShareStateResponsePart {
    package func state() throws(Refusal) -> SharePartitionState {
        var state = SharePartitionState(
            stateEpoch: stateEpoch, leaderEpoch: LeaderEpoch(leaderEpoch),
            startOffset: Offset(startOffset), deliveryCompleteCount: deliveryCompleteCount)
        if !progress.isEmpty, let copied = (try? ShareProgress(progress).decoded())?.change {
            (state.ranges, state.dueSpans) = (copied.ranges, copied.dueSpans)
        }
        if settledCount >= 0 {
            state.held = HeldRecords(
                waitingCount: waitingCount, nextTime: Timestamp(nextTime), keptCount: keptCount,
                keptOffsets: keptOffsets, settledCount: settledCount)
        }
        return state
    }

    package mutating func set(_ state: SharePartitionState) {
        (stateEpoch, leaderEpoch) = (state.stateEpoch, state.leaderEpoch.rawValue)
        startOffset = state.startOffset.rawValue
        deliveryCompleteCount = state.deliveryCompleteCount
        progress = state.progress.bytes
        guard let held = state.held else { return }
        (waitingCount, nextTime) = (held.waitingCount, held.nextTime.rawValue)
        (keptCount, keptOffsets) = (held.keptCount, held.keptOffsets)
        settledCount = held.settledCount
    }
}
