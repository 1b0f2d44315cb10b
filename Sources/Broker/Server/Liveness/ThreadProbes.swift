internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Measures how long the threads that writes depend on take to run an empty job: every client loop, and some lanes.
///
/// Each has one job under way at most. Time is counted in ticks. For the scope's loop only.
final class ThreadProbes {
    private final class Probe {
        let name: String
        let isLoop: Bool
        /// Returns false if the job is refused.
        let submit: (@escaping @Sendable () -> Void) -> Bool
        /// Ticks since the unfinished job was submitted.
        var age: Int?

        init(
            _ name: String, isLoop: Bool, submit: @escaping (@escaping @Sendable () -> Void) -> Bool
        ) {
            (self.name, self.isLoop, self.submit) = (name, isLoop, submit)
        }
    }

    /// Jobs of the other lanes may take long for good reasons, or clients decide how many there are.
    private static let lanes: [(BackgroundLane, String)] = [
        (.quorum, "quorum"), (.publication, "publication"), (.durability, "durability"),
    ]

    private let scope: Scope
    private let probes: [Probe]

    init(loops: [any EventLoop], background: any BackgroundWork, in scope: Scope) {
        self.scope = scope
        probes =
            loops.enumerated().map { index, loop in
                Probe("event loop \(index)", isLoop: true) {
                    loop.execute($0)
                    return true
                }
            }
            + Self.lanes.map { lane, name in
                Probe("the \(name) lane", isLoop: false) { background.submit(to: lane, $0) }
            }
    }

    /// The longest current wait for a loop.
    var loopTicks: Int { probes.filter(\.isLoop).compactMap(\.age).max() ?? 0 }

    /// The longest current wait for a loop or a lane.
    var ticks: Int { probes.compactMap(\.age).max() ?? 0 }

    func stalls(ofAtLeast ticks: Int) -> [BrokerTrouble] {
        probes.filter { $0.age ?? 0 >= ticks }.map {
            BrokerTrouble(.stalled, $0.name, Int64($0.age ?? 0))
        }
    }

    func tick() {
        for probe in probes {
            if let age = probe.age {
                probe.age = age + 1
            } else if probe.submit(scope.signal { probe.age = nil }) {
                probe.age = 0
            }
        }
    }
}
