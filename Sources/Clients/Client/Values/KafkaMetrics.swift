internal import ApusPrimitives
internal import Synchronization

/// One measurement of a client, under the name that Kafka's Java client gives it.
public struct KafkaMetric: Sendable, Hashable {
    /// For example `record-send-rate`.
    public let name: String
    /// What it is about, such as `topic` and `partition`. Empty for the whole client.
    public let labels: [String: String]
    /// Rates are per second and times in milliseconds, both over the last 30 to 60 seconds.
    public let value: Double

    init(_ name: String, _ value: Double, labels: [String: String] = [:]) {
        self.name = name
        self.value = value
        self.labels = labels
    }
}

/// A client's metrics at one moment. A metric appears once the client has used its subject.
public struct KafkaMetrics: Sendable {
    /// All metrics, in the order of their names.
    public let all: [KafkaMetric]

    /// The value of the metric with this name and exactly these labels.
    public subscript(name: String, labels: [String: String] = [:]) -> Double? {
        all.first { $0.name == name && $0.labels == labels }?.value
    }
}

/// A client's meters, by name. For any thread. Keep a meter instead of looking it up each time, and
/// record once a batch or request, not once a record.
final class MeterRegistry: Sendable {
    private struct State {
        var rates: [String: RateMeter] = [:]
        var averages: [String: AverageMeter] = [:]
        var gauges: [ObjectIdentifier: @Sendable () -> [KafkaMetric]] = [:]
    }

    private let clock: any Clock
    private let state = Mutex(State())

    init(clock: any Clock) { self.clock = clock }

    /// The meter behind `NAME-rate` and `NAME-total`.
    func rate(_ name: String) -> RateMeter {
        state.withLock { state in
            let meter = state.rates[name] ?? RateMeter(samples: Samples(clock))
            state.rates[name] = meter
            return meter
        }
    }

    /// The meter behind `NAME-avg` and `NAME-max`.
    func average(_ name: String) -> AverageMeter {
        state.withLock { state in
            let meter = state.averages[name] ?? AverageMeter(samples: Samples(clock))
            state.averages[name] = meter
            return meter
        }
    }

    /// Calls `read` for each snapshot, under no lock. nil removes the owner's gauges.
    func setGauges(of owner: ObjectIdentifier, _ read: (@Sendable () -> [KafkaMetric])?) {
        state.withLock { $0.gauges[owner] = read }
    }

    func snapshot() -> KafkaMetrics {
        let state = state.withLock { $0 }
        var all = state.gauges.values.flatMap { $0() }
        for (name, meter) in state.rates {
            let recent = meter.samples.recent
            all.append(KafkaMetric("\(name)-rate", recent.window.sum / recent.seconds))
            all.append(KafkaMetric("\(name)-total", recent.total))
        }
        for (name, meter) in state.averages {
            let window = meter.samples.recent.window
            guard window.count > 0 else { continue }
            all.append(KafkaMetric("\(name)-avg", window.sum / window.count))
            all.append(KafkaMetric("\(name)-max", window.maximum))
        }
        return KafkaMetrics(all: all.sorted { $0.name < $1.name })
    }
}

struct RateMeter: Sendable {
    fileprivate let samples: Samples

    func record(_ count: Int = 1) { samples.record(Double(count)) }
}

struct AverageMeter: Sendable {
    fileprivate let samples: Samples

    func record(_ value: Double) { samples.record(value) }

    /// Records the milliseconds from `start` to now.
    func record(since start: MonotonicTime) {
        record(Double(samples.clock.monotonic().nanoseconds - start.nanoseconds) / 1e6)
    }
}

/// Values in two windows of 30 seconds: the current one and the one before.
private final class Samples: Sendable {
    struct Window {
        var (sum, count, maximum) = (0.0, 0.0, 0.0)
    }

    private struct State {
        var (previous, current) = (Window(), Window())
        var number: Int64 = 0
        var total = 0.0

        mutating func advance(to next: Int64) {
            guard next > number else { return }
            (previous, current, number) = (next == number + 1 ? current : Window(), Window(), next)
        }
    }

    private static let length: Int64 = 30_000
    let clock: any Clock
    private let start: MonotonicTime
    private let state = Mutex(State())

    init(_ clock: any Clock) {
        self.clock = clock
        start = clock.monotonic()
    }

    func record(_ value: Double) {
        let age = clock.monotonic().milliseconds(since: start)
        state.withLock { state in
            state.advance(to: age / Self.length)
            state.current.sum += value
            state.current.count += 1
            state.current.maximum = max(state.current.maximum, value)
            state.total += value
        }
    }

    /// Both windows together, and the time that they cover: at least a second.
    var recent: (window: Window, seconds: Double, total: Double) {
        let age = clock.monotonic().milliseconds(since: start)
        return state.withLock { state in
            state.advance(to: age / Self.length)
            var both = state.current
            both.sum += state.previous.sum
            both.count += state.previous.count
            both.maximum = max(both.maximum, state.previous.maximum)
            let covered = min(age, Self.length + age % Self.length)
            return (both, Double(max(covered, 1000)) / 1000, state.total)
        }
    }
}
