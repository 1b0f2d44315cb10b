internal import ApusNetworking
internal import ApusPrimitives

/// Connections with the same name count as one client.
struct ClientName: Hashable, Sendable {
    /// nil in `unlisted`.
    var principal: ExactString?
    /// nil in a sum of several clients.
    var clientID: ExactString?
    var address = ""
    var isNode = false

    /// The sum of all clients that have no place of their own.
    static let unlisted = ClientName()

    /// At most `limit` bytes of a client's text, and an ellipsis if it has more.
    static func shortened(_ text: String, to limit: Int = 255) -> String {
        if text.utf8.count <= limit { return text }
        var end = text.utf8.index(text.startIndex, offsetBy: limit)
        while UTF8.isContinuation(text.utf8[end]) { end = text.utf8.index(before: end) }
        return String(decoding: text.utf8[..<end], as: UTF8.self) + "…"
    }
}

/// What a client says of itself in ApiVersions (KIP-511).
struct ClientSoftware: Sendable {
    let name: String
    let version: String
}

/// What one client has done in the window.
struct ClientReading: Sendable {
    let name: ClientName
    var counts = ClientCounts()
    var software: ClientSoftware?
    var lastError: Int16 = 0

    /// Several connections can be throttled at once, so the longest time counts.
    mutating func add(_ other: ClientReading) {
        let throttled = max(counts.throttledNanoseconds, other.counts.throttledNanoseconds)
        counts.add(other.counts)
        counts.throttledNanoseconds = throttled
        software = software ?? other.software
        if lastError == 0 { lastError = other.lastError }
    }
}

/// Counts what one client does on one event loop. Used on that loop only.
///
/// Time is divided into periods. The *window* is the current period and the one before it. No timer ends a period:
/// whoever uses the meter first calls `advance`.
///
/// Invariant: what has not been reported to the totals is `carried` plus `current`.
final class ClientMeter {
    static let periodNanoseconds: Int64 = 15_000_000_000

    let id: Int
    let name: ClientName
    var software: ClientSoftware?
    private var lastError: Int16 = 0
    private let loop: any EventLoop
    // Safe: one thread uses them, and no access lasts across a call.
    @safe @exclusivity(unchecked) private var current = ClientCounts()
    /// In nanoseconds. `retired` once the meter has lost its place.
    @safe @exclusivity(unchecked) private var periodEnd: Int64
    private var previous = ClientCounts()
    private var carried = ClientCounts()
    /// The time of being throttled that is not counted yet, because it had not passed.
    private var throttled: Range<Int64> = 0..<0

    private static let retired = Int64.min

    init(id: Int, name: ClientName, on loop: any EventLoop, periodEnd: Int64) {
        self.id = id
        self.name = name
        self.loop = loop
        self.periodEnd = periodEnd
    }

    /// Returns the meter's id; `RequestHead.noMeter` if it is retired, and counts nothing.
    @inline(__always) func countRequest(bytes: Int) -> Int {
        let now = loop.now.nanoseconds
        if now >= periodEnd {
            if periodEnd == Self.retired { return RequestHead.noMeter }
            endPeriods(before: now)
        }
        current.requests &+= 1
        current.bytesIn &+= Int64(bytes)
        return id
    }

    /// For the request that was just counted.
    @inline(__always) func countBatches(_ count: Int, bytes: Int) {
        current.batches &+= Int64(count)
        current.producedBytes &+= Int64(bytes)
    }

    /// - Precondition: it is not retired.
    func advance(to now: Int64) {
        if now >= periodEnd { endPeriods(before: now) }
        if !throttled.isEmpty { countThrottling(until: now) }
    }

    func add(_ counts: ClientCounts, error: Int16 = 0) {
        current.add(counts)
        if error != 0 { lastError = error }
    }

    /// Overlapping delays count once.
    func throttle(_ time: Range<Int64>) {
        throttled = time.lowerBound..<max(time.upperBound, throttled.upperBound)
    }

    var reading: ClientReading {
        var counts = previous
        counts.add(current)
        return ClientReading(
            name: name, counts: counts, software: software,
            lastError: counts.errors > 0 ? lastError : 0)
    }

    /// What was counted since the last call.
    func takeUnreported() -> ClientCounts {
        var counts = carried
        counts.add(current)
        carried.add(counts, times: -1)
        return counts
    }

    /// Ends the meter, and gives its window to another one. What it has not reported stays here.
    func retire(into heir: ClientMeter) {
        heir.previous.add(previous)
        heir.add(current, error: lastError)
        heir.carried.add(current, times: -1)
        heir.software = software ?? heir.software
        periodEnd = Self.retired
    }

    @inline(never) private func endPeriods(before now: Int64) {
        let missed = (now - periodEnd) / Self.periodNanoseconds
        let start = periodEnd + missed * Self.periodNanoseconds
        if missed > 0 { endPeriod(at: start - Self.periodNanoseconds) }
        endPeriod(at: start)
        periodEnd = start + Self.periodNanoseconds
    }

    private func endPeriod(at time: Int64) {
        countThrottling(until: time)
        carried.add(current)
        previous = current
        current = ClientCounts()
    }

    private func countThrottling(until time: Int64) {
        let end = min(max(time, throttled.lowerBound), throttled.upperBound)
        current.throttledNanoseconds &+= end - throttled.lowerBound
        throttled = end..<throttled.upperBound
    }
}
