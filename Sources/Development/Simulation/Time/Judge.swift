package import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Takes down what is illegal. A run ends at the first of it.
///
/// It knows what has happened to the broker, as far as that excuses an answer. Every excuse passes through it.
package final class Judge: Sendable {
    private struct Circumstances {
        var life = 0
        /// It was stopped cleanly, and nothing has happened to its disk since.
        var isPreserved = false
        /// Since when the broker has been up; nil while it is down or on its way there.
        var up: MonotonicTime?
        var healed: MonotonicTime?
    }

    private struct Account {
        var risks: Set<Risk> = []
        var occasions: [Occasion: Int] = [:]
        var uses: [Excuse: Excuse.Use] = [:]
    }

    private let found = Mutex<String?>(nil)
    private let account = Mutex(Account())
    private let circumstances = Mutex(Circumstances())
    private let clock: any Clock
    private let start: MonotonicTime
    private let trace: (any LogSink)?

    package init(clock: any Clock, trace: (any LogSink)?) {
        self.clock = clock
        self.trace = trace
        start = clock.monotonic()
    }

    /// The first accusation, with its time.
    package var violation: String? { found.withLock { $0 } }

    package func accuse(_ what: @autoclosure () -> String) {
        found.withLock { found in
            if found != nil { return }
            let text = "at \(seconds) s: \(what())"
            trace?(.error, text)
            found = text
        }
    }

    package func require(_ holds: Bool, _ otherwise: @autoclosure () -> String) {
        if !holds { accuse(otherwise()) }
    }

    // MARK: What may be excused

    /// How often each excuse has applied.
    package var excuses: [Excuse: Int] { uses.mapValues(\.count) }

    var uses: [Excuse: Excuse.Use] { account.withLock { $0.uses } }

    /// Call this where a run leaves the default settings, or destroys records. Until then none may be lost or wrong.
    func take(_ risk: Risk) {
        account.withLock { _ = $0.risks.insert(risk) }
        if risk == .destroyedCopies { note(.loss) }
    }

    func note(_ occasion: Occasion, times: Int = 1) {
        account.withLock { account in
            account.occasions[occasion, default: 0] += times
            if occasion.isDisruption { account.occasions[.disruption, default: 0] += times }
            if occasion == .election, account.risks.contains(.uncleanElection) {
                account.occasions[.loss, default: 0] += times
            }
        }
    }

    func count(of occasion: Occasion) -> Int {
        if occasion == .second { return Int(clock.monotonic().milliseconds(since: start)) / 1000 }
        return account.withLock { $0.occasions[occasion] ?? 0 }
    }

    /// Counts the excuse if it applies, and returns whether it does. Ask only once the check itself has failed.
    @discardableResult func excuse(_ excuse: Excuse, if applies: Bool = true) -> Bool {
        guard applies else { return false }
        let terms: [(occasion: Occasion, each: Int, times: Int)] = excuse.allowance.map {
            (occasion: $0.key, each: $0.value, times: count(of: $0.key))
        }
        let ceiling = terms.reduce(0) { $0 + $1.each * $1.times }
        let (applied, risks) = account.withLock { (account) -> (Int, Set<Risk>) in
            let before = account.uses[excuse]
            let use = Excuse.Use(count: 1, peak: (before?.count ?? 0) + 1, ceiling: ceiling)
            account.uses[excuse] = before?.merging(use) ?? use
            return (use.peak, account.risks)
        }
        var needed: String { excuse.risks.map { "\($0)" }.sorted().joined(separator: " or ") }
        var sum: String {
            terms.map { "\($0.each) for each of \($0.times) \($0.occasion)" }.joined(
                separator: ", ")
        }
        require(
            excuse.risks.isEmpty || !excuse.risks.isDisjoint(with: risks),
            "the excuse \(excuse) needs a run with \(needed): \(excuse.explanation)")
        require(
            applied <= ceiling,
            "the excuse \(excuse) has applied \(applied) times, and its ceiling is \(ceiling) (\(sum)): "
                + excuse.explanation)
        return true
    }

    /// Until when a wake-up may be late only because a simulated thread runs whole.
    var endOfLateWakeups: MonotonicTime {
        (clock as? SimulatedClock)?.arrivalOfSlowHandOvers ?? start
    }

    /// Counts the lives of the broker: a clean stop does not end one.
    var life: Int { circumstances.withLock { $0.life } }

    func brokerStarts() {
        note(.processStart)
        let now = clock.monotonic()
        circumstances.withLock { circumstances in
            if !circumstances.isPreserved { circumstances.life += 1 }
            circumstances.isPreserved = false
            circumstances.up = now
        }
    }

    func brokerStops() { circumstances.withLock { $0.up = nil } }

    /// Whether the broker that was there at `time` is gone. Its last answers may come late, for time passes
    /// for nobody while the next one recovers.
    func hasBrokerGone(since time: MonotonicTime) -> Bool {
        circumstances.withLock { $0.up.map { $0 > time } ?? true }
    }

    /// What the broker had is as its clean stop left it.
    var isPreserved: Bool { circumstances.withLock { $0.isPreserved } }

    func brokerHasStopped(cleanly isClean: Bool) {
        circumstances.withLock { $0.isPreserved = isClean }
    }

    /// Nothing goes wrong from here on.
    func allIsWell() {
        let now = clock.monotonic()
        circumstances.withLock { $0.healed = now }
    }

    /// Milliseconds that a broker may need to be well, once nothing goes wrong any more.
    private static let recoveryMilliseconds: Int64 = 5000

    /// A client is told to try again. That is for the time while something goes wrong, and shortly
    /// after.
    func requireRetriable(_ code: ErrorCode?, _ otherwise: @autoclosure () -> String) {
        guard let code, code.isRetriable else { return accuse(otherwise()) }
        excuse(.retriableError)
        let (healed, up) = circumstances.withLock { ($0.healed, $0.up) }
        guard let healed, let up else { return }
        let well = clock.monotonic().milliseconds(since: max(healed, up))
        require(
            well <= Self.recoveryMilliseconds,
            "\(otherwise()), \(code), though all has been well for \(well) ms")
    }

    private var seconds: String {
        let milliseconds = clock.monotonic().milliseconds(since: start)
        let rest = String(1000 + milliseconds % 1000).dropFirst()
        return "\(milliseconds / 1000).\(rest)"
    }
}
