internal import ApusHealing
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Measures how long the threads that a broker depends on take to run an empty job: every client loop, and some lanes.
///
/// Each has one job under way at most. A lane that finishes other jobs meanwhile is busy, and that is not a wait.
/// The maintenance lane is also busy while its long jobs get from one log or file to the next.
///
/// For the scope's loop only.
final class ThreadProbes {
    private final class Probe {
        let name: String
        /// nil for a loop.
        let lane: BackgroundLane?
        let graceTicks: Int
        /// Returns false if the job is refused.
        let submit: (@escaping @Sendable () -> Void) -> Bool
        var wait = ProbeWait()
        /// The lane's `progress` at the last tick.
        var progress = 0

        var overdueTicks: Int { max(wait.ticks - graceTicks, 0) }

        init(
            _ name: String, lane: BackgroundLane? = nil, graceTicks: Int = 0,
            submit: @escaping (@escaping @Sendable () -> Void) -> Bool
        ) {
            (self.name, self.lane, self.graceTicks, self.submit) = (name, lane, graceTicks, submit)
        }
    }

    /// One job of the other lanes may take long for good reasons. So may a round of housekeeping, but no write waits
    /// for it.
    private static let lanes: [(lane: BackgroundLane, graceTicks: Int)] = [
        (.quorum, 0), (.publication, 0), (.durability, 0), (.producing, 0),
        (.maintenance, HealingLimits.housekeepingTicks - HealingLimits.fenceTicks),
    ]

    private let scope: Scope
    private let counter: (any CountingBackgroundWork)?
    private let upkeepSteps: () -> Int
    private let probes: [Probe]

    /// - Parameter upkeepSteps: the sum of `LogDirectory.upkeepSteps`.
    init(
        loops: [any EventLoop], background: any BackgroundWork, in scope: Scope,
        upkeepSteps: @escaping () -> Int
    ) {
        self.scope = scope
        self.upkeepSteps = upkeepSteps
        counter = background as? any CountingBackgroundWork
        probes =
            loops.enumerated().map { index, loop in
                Probe("event loop \(index)") {
                    loop.execute($0)
                    return true
                }
            }
            + Self.lanes.map { lane, graceTicks in
                Probe("the \(lane) lane", lane: lane, graceTicks: graceTicks) {
                    background.submit(to: lane, $0)
                }
            }
    }

    var slowestLoop: ProbeWait {
        probes.filter { $0.lane == nil }.map(\.wait)
            .max { ($0.milliseconds, $0.ticks) < ($1.milliseconds, $1.ticks) } ?? ProbeWait()
    }

    func wait(for lane: BackgroundLane) -> ProbeWait {
        probes.first { $0.lane == lane }?.wait ?? ProbeWait()
    }

    /// The longest current wait for a lane.
    var laneTicks: Int { probes.filter { $0.lane != nil }.map(\.overdueTicks).max() ?? 0 }

    var stalls: [BrokerTrouble] {
        probes.filter { $0.overdueTicks >= HealingLimits.hangTicks }.map {
            BrokerTrouble(.stalled, $0.name, Int64($0.wait.ticks))
        }
    }

    /// A number that changes for as long as the lane gets work done.
    private func progress(of lane: BackgroundLane) -> Int {
        (counter?.finishedCount(of: lane) ?? 0) &+ (lane == .maintenance ? upkeepSteps() : 0)
    }

    func tick() {
        for probe in probes {
            probe.wait.tick()
            if let lane = probe.lane, case let count = progress(of: lane),
                exchange(&probe.progress, with: count) != count
            {
                probe.wait.excuse(at: scope.loop.now)
            }
            if probe.wait.isRunning { continue }
            let done = scope.signal { [loop = scope.loop] in probe.wait.end(at: loop.now) }
            if probe.submit(done) { probe.wait.begin(at: scope.loop.now) }
        }
    }
}
