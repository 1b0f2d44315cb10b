internal import ApusMetadata
internal import ApusWireProtocol

/// StandbyTask, version 0: see `StandbyWork`. Kafka has no such request.
struct StandbyTaskHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let work: StandbyWork
    let standby: any StandbyAdministration

    static func isMetered(_: StandbyTaskRequest, version _: Int16) -> Bool { false }

    func handle(_ request: StandbyTaskRequest, _ call: Call<StandbyTaskResponse>) {
        guard request.task == StandbyTask.describe.rawValue else {
            return work.perform(request) { call.answer($0) }
        }
        guard let status = standby.keeperStatus else {
            return call.answer(.failure("the keeper has not started"))
        }
        call.answer(.with { $0.status = status.encoded(version: 0) })
    }
}

extension StandbyTaskRequest: NodeRequest {}
