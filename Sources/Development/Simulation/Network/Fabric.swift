internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// What lies between the processes: who listens where, and the links that exist.
///
/// A link is a pair of connections and carries pieces of two byte streams. Order is kept within a
/// stream; between links it is the seed's. Nothing is lost but by a link's end: whoever is cut off
/// either hears of it or does not (half-open), and what was under way is gone.
/// The way from one host to another can be closed for a while: what is sent then arrives when it is open
/// again, and no link is made. So can the links from one host to one listener.
/// A way can also have a limited rate, which the links on it share.
/// A process that dies lets its machine end its links; a machine without power tells nobody, and
/// what reaches it later is answered by a reset once it is back.
package final class Fabric: Sendable {
    private struct State {
        var listeners: [Endpoint: SimulatedListener] = [:]
        /// In the order of their making.
        var links: [Link] = []
        var lastConnection: UInt64 = 0
        var weather = Weather()
        /// Hosts without power.
        var dark: Set<String> = []
        /// What waits on ways that are closed, in the order of its sending.
        var closed: [Way: [Agenda.Job]] = [:]
        var bottlenecks: [Bottleneck] = []
        var impairment: Impairment?
    }
    private let state = Mutex(State())
    package let agenda: Agenda

    package init(agenda: Agenda) { self.agenda = agenda }

    package var weather: Weather {
        get { state.withLock { $0.weather } }
        set { state.withLock { $0.weather = newValue } }
    }

    /// A machine has no power: nothing comes back from it, no reset either.
    package func isDark(_ host: String) -> Bool { state.withLock { $0.dark.contains(host) } }

    package func setDark(_ host: String, _ isDark: Bool) {
        state.withLock { state in
            if isDark { state.dark.insert(host) } else { state.dark.remove(host) }
        }
    }

    var links: [Link] { state.withLock { $0.links } }
    package var linkCount: Int { state.withLock { $0.links.count } }

    /// Ends a link of the seed's choice; of its ends those in `notices` hear of it.
    package func cutOne(notices: Notices) {
        let links = links
        if links.isEmpty { return }
        links[agenda.choose(below: links.count)].cut(notices)
    }

    // MARK: Ways

    /// From one host to another.
    private struct Way: Hashable {
        let from: String
        let to: String
        /// Of a listener: the way stands for both directions of the links to it.
        var port: UInt16?
    }

    /// Lets nothing pass from one host to another, until `openAll`.
    ///
    /// - Parameter port: closes only the links that `from` has or makes to this listener, in both directions.
    package func close(from: String, to: String, port: UInt16? = nil) {
        state.withLock { state in
            let way = Way(from: from, to: to, port: port)
            if state.closed[way] == nil { state.closed[way] = [] }
        }
    }

    /// Everything gets through again. What waited arrives now.
    package func openAll() {
        let waiting = state.withLock { state in
            defer { state.closed = [:] }
            return state.closed.sorted {
                ($0.key.from, $0.key.to, $0.key.port ?? 0) < (
                    $1.key.from, $1.key.to, $1.key.port ?? 0
                )
            }
        }
        for job in waiting.flatMap(\.value) { agenda.after(microseconds: 0, job) }
    }

    func isOpen(from: String, to: String, port: UInt16? = nil) -> Bool {
        state.withLock { $0.closed[Way(from: from, to: to, port: port)] == nil }
    }

    /// Runs `job` now, or when the way is open.
    func pass(from: String, to: String, port: UInt16? = nil, _ job: @escaping Agenda.Job) {
        let mustWait = state.withLock { state in
            if state.closed.isEmpty { return false }
            let way = Way(from: from, to: to, port: port)
            state.closed[way]?.append(job)
            return state.closed[way] != nil
        }
        if !mustWait { job() }
    }

    // MARK: Rates

    /// Limits what one host sends to another, until `liftLimits`. A host that is left out stands for all hosts together.
    package func limit(from: String? = nil, to: String? = nil, bitsPerSecond: Int) {
        let bottleneck = Bottleneck(from: from, to: to, bitsPerSecond: Int64(bitsPerSecond))
        state.withLock { $0.bottlenecks.append(bottleneck) }
    }

    package func liftLimits() {
        state.withLock { $0.bottlenecks = [] }
        impairment = nil
    }

    /// It lasts until `liftLimits`.
    var impairment: Impairment? {
        get { state.withLock { $0.impairment } }
        set { state.withLock { $0.impairment = newValue } }
    }

    func bottlenecks(from: String, to: String) -> [Bottleneck] {
        let all = state.withLock { $0.bottlenecks }
        return all.isEmpty ? all : all.filter { $0.lies(between: from, and: to) }
    }

    // MARK: For networks and connections

    func makeConnectionID() -> UInt64 {
        state.withLock { state in
            state.lastConnection += 1
            return state.lastConnection
        }
    }

    func listen(_ listener: SimulatedListener) {
        state.withLock { $0.listeners[listener.endpoint] = listener }
    }

    /// Forgets who listened and what was connected.
    func abandon() {
        let forgotten = state.withLock { state in
            defer { (state.listeners, state.links, state.closed) = ([:], [], [:]) }
            return (state.listeners, state.links, state.closed)
        }
        withExtendedLifetime(forgotten) {}
    }

    func stopListening(_ listener: SimulatedListener) {
        state.withLock { state in
            let endpoint = listener.endpoint
            if state.listeners[endpoint] === listener { state.listeners[endpoint] = nil }
        }
    }

    func listener(_ endpoint: Endpoint) -> SimulatedListener? {
        state.withLock { $0.listeners[endpoint] }
    }

    func add(_ link: Link) { state.withLock { $0.links.append(link) } }

    func remove(_ link: Link) {
        state.withLock { state in state.links.removeAll { $0 === link } }
    }

    /// Microseconds that a piece takes.
    func latency() -> Int64 {
        let weather = weather
        let isLong = agenda.chance(percent: weather.delayedPercent)
        return agenda.choose(isLong ? weather.longLatency : weather.latency)
    }
}
