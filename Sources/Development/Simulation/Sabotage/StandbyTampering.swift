internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A standby's leaders claim to have whatever the keeper waits for.
final class ClaimedArrival: Tampering {
    func change(_ payloads: [Payload], to request: TamperedRequest) throws(DecodeError) -> [Payload]
    {
        guard try request.read(StandbyTaskRequest.self)?.task == StandbyTask.survey.rawValue else {
            return payloads
        }
        return try request.rewrite(StandbyTaskResponse.self, payloads) { response in
            for index in response.logs.indices where response.logs[index].endOffset >= 0 {
                response.logs[index].endOffset += 1_000_000
            }
        }
    }
}

/// A source's coordinators hold no commit, and claim to have decided none.
final class UnheldCommits: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var task = try request.read(StandbyTaskRequest.self),
            task.task == StandbyTask.holdCommits.rawValue
        else { return .pass(request.frame) }
        task.task = StandbyTask.releaseCommits.rawValue
        return .pass(request.frame(of: task))
    }

    func change(_ payloads: [Payload], to request: TamperedRequest) throws(DecodeError) -> [Payload]
    {
        try request.rewrite(StandbyTaskResponse.self, payloads) { response in
            for index in response.coordinators.indices {
                response.coordinators[index].commitCount = 0
            }
        }
    }
}
