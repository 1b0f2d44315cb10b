internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusTime
internal import Synchronization

/// The figures of `kafka-consumer-perf-test.sh`. The measurement begins when this is created.
final class ConsumerPerfReport {
    /// Adds up the time during which the consumer waits for partitions.
    private final class RebalanceTimer: Sendable {
        private struct State {
            var partitions: Set<KafkaPartition> = []
            var waitsSince: MonotonicTime
            var milliseconds: Int64 = 0
        }

        private let clock: any Clock
        private let state: Mutex<State>

        init(_ clock: any Clock) {
            self.clock = clock
            state = Mutex(State(waitsSince: clock.monotonic()))
        }

        var milliseconds: Int64 { state.withLock { $0.milliseconds } }

        func assign(_ partitions: [KafkaPartition]) {
            state.withLock { state in
                let now = clock.monotonic()
                if state.partitions.isEmpty {
                    state.milliseconds += now.milliseconds(since: state.waitsSince)
                    state.waitsSince = now
                }
                state.partitions.formUnion(partitions)
            }
        }

        func revoke(_ partitions: [KafkaPartition]) {
            state.withLock { state in
                if !state.partitions.isEmpty { state.waitsSince = clock.monotonic() }
                state.partitions.subtract(partitions)
            }
        }
    }

    /// The counts at one moment.
    private struct Reading {
        let time: MonotonicTime
        var tally = PerfTally()
        var rebalanceMilliseconds: Int64 = 0
    }

    private let output: Output
    private let clock: any Clock
    private let dates: JavaTimeFormat
    /// Milliseconds between two lines. nil if only the total is reported.
    private let interval: Int64?
    private let rebalances: RebalanceTimer
    private let startDate: Timestamp
    /// Where the next line begins.
    private var previous: Reading
    private(set) var tally = PerfTally()

    /// Writes the header.
    init(_ options: Options, _ session: ClusterSession) throws(UsageError) {
        let pattern = options.text("--date-format") ?? "yyyy-MM-dd HH:mm:ss:SSS"
        do {
            dates = try JavaTimeFormat(pattern, isSimpleDate: true, files: session.shell.files)
        } catch {
            throw UsageError(reason: "--date-format: \(error)")
        }
        let given = try options.number("--reporting-interval", in: 1...Int64.max)
        interval = options.has("--show-detailed-stats") ? given ?? 5000 : nil
        output = session.output
        clock = session.cluster.clock
        rebalances = RebalanceTimer(clock)
        startDate = clock.wall()
        previous = Reading(time: clock.monotonic())
        if options.has("--hide-header") { return }
        output.write(
            line: (interval == nil ? "start.time, end.time" : "time, threadId")
                + ", data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec"
                + ", rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
        output.flush()
    }

    var hooks: ConsumerHooks {
        ConsumerHooks(
            assigned: { [rebalances] in rebalances.assign($0.partitions) },
            revoked: { [rebalances] in rebalances.revoke($0.partitions) },
            lost: { [rebalances] in rebalances.revoke($0.partitions) })
    }

    func add(records: Int, bytes: Int) {
        tally.records += records
        tally.bytes += bytes
        if let interval, clock.monotonic().milliseconds(since: previous.time) >= interval {
            writeLine(startingWith: [text(clock.wall()), "0"])
        }
    }

    func writeTotal() {
        if interval == nil { writeLine(startingWith: [text(startDate), text(clock.wall())]) }
    }

    private func text(_ time: Timestamp) -> String { dates.text(of: time.rawValue).text }

    /// The amounts are totals, and the rates and times are those since the previous line.
    private func writeLine(startingWith head: [String]) {
        let now = Reading(
            time: clock.monotonic(), tally: tally, rebalanceMilliseconds: rebalances.milliseconds)
        let new = PerfTally(
            records: tally.records - previous.tally.records,
            bytes: tally.bytes - previous.tally.bytes)
        let elapsed = now.time.milliseconds(since: previous.time)
        let rebalancing = min(now.rebalanceMilliseconds - previous.rebalanceMilliseconds, elapsed)
        let overall = new.rates(milliseconds: elapsed)
        let fetching = new.rates(milliseconds: elapsed - rebalancing)
        let figures = [
            tally.megabytes.fixed(4), overall.megabytes.fixed(4), "\(tally.records)",
            overall.records.fixed(4), "\(rebalancing)", "\(elapsed - rebalancing)",
            fetching.megabytes.fixed(4), fetching.records.fixed(4),
        ]
        output.write(line: (head + figures).joined(separator: ", "))
        output.flush()
        previous = now
    }
}
