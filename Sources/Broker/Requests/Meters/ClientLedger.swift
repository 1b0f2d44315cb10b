internal import ApusNetworking
internal import ApusPrimitives

/// The meters of the clients of one event loop. They outlive connections. Used on that loop only.
///
/// Bound: `capacity` meters, and the software of each open connection. When all places are taken, the quietest quarter
/// lose theirs. What they did in the window is then summed up by principal and address, or else as `unlisted`.
final class ClientLedger {
    static let capacity = 1024

    let loop: any EventLoop
    /// When the first period began, in nanoseconds.
    private let origin: Int64
    private let totals: PrincipalTotals
    private let unlisted: ClientMeter
    /// A meter's place is its id modulo `capacity`.
    private var meters: [ClientMeter?] = []
    private var freePlaces: [Int] = []
    private var places: [ClientName: Int] = [:]
    private var metersMade = 0
    private var softwareOfConnections: [UInt64: ClientSoftware] = [:]

    init(on loop: any EventLoop, since origin: MonotonicTime, totals: PrincipalTotals) {
        self.loop = loop
        self.origin = origin.nanoseconds
        self.totals = totals
        unlisted = ClientMeter(
            id: RequestHead.noMeter, name: .unlisted, on: loop,
            periodEnd: origin.nanoseconds + ClientMeter.periodNanoseconds)
    }

    /// - Parameter id: of a meter, which may be retired by now.
    func add(_ counts: ClientCounts, error: Int16 = 0, to id: Int) {
        meter(id)?.add(counts, error: error)
    }

    func countFailedLogin(of principal: String?) {
        totals.countFailedLogin(of: principal.map { ClientName.shortened($0) }, at: loop.now)
    }

    /// Finds the client's meter, or makes one.
    func meter(of name: ClientName, on connection: UInt64) -> ClientMeter {
        if places[name] == nil, places.count == Self.capacity { retireQuietest() }
        let meter = meter(named: name)
        if let software = softwareOfConnections[connection] { meter.software = software }
        return meter
    }

    func throttle(_ id: Int, forMilliseconds delay: Int32) {
        let now = loop.now
        meter(id)?.throttle(now.nanoseconds..<now.adding(milliseconds: Int64(delay)).nanoseconds)
    }

    /// Keeps it until `closed`, because a client says it before it logs in.
    func note(_ software: ClientSoftware, of id: Int, on connection: UInt64) {
        softwareOfConnections[connection] = software
        meter(id)?.software = software
    }

    func closed(_ connection: UInt64) { softwareOfConnections[connection] = nil }

    /// The clients that have done anything in the window.
    func readings() -> [ClientReading] {
        advancedMeters().map(\.reading).filter { $0.counts != ClientCounts() }
    }

    /// Brings the totals up to date.
    func report() { report(advancedMeters()) }

    /// When the window began.
    var windowStart: Int64 { max(periodEnd - 2 * ClientMeter.periodNanoseconds, origin) }

    private var periodEnd: Int64 {
        let period = ClientMeter.periodNanoseconds
        return origin + (max(loop.now.nanoseconds - origin, 0) / period + 1) * period
    }

    /// nil for `RequestHead.noMeter`.
    private func meter(_ id: Int) -> ClientMeter? {
        if id == RequestHead.noMeter { return nil }
        var meter = unlisted
        if let found = meters[id % Self.capacity], found.id == id { meter = found }
        meter.advance(to: loop.now.nanoseconds)
        return meter
    }

    /// - Precondition: it has a place, or one is free.
    private func meter(named name: ClientName) -> ClientMeter {
        if let place = places[name], let meter = meters[place] {
            meter.advance(to: loop.now.nanoseconds)
            return meter
        }
        let place = freePlaces.popLast() ?? meters.count
        if place == meters.count { meters.append(nil) }
        let meter = ClientMeter(
            id: metersMade * Self.capacity + place, name: name, on: loop, periodEnd: periodEnd)
        metersMade += 1
        meters[place] = meter
        places[name] = place
        return meter
    }

    /// `unlisted` is the last.
    private func advancedMeters() -> [ClientMeter] {
        let (all, now) = (meters.compactMap { $0 } + [unlisted], loop.now.nanoseconds)
        for meter in all { meter.advance(to: now) }
        return all
    }

    private func report(_ meters: [ClientMeter]) {
        let counts = meters.map { (name: $0.name, counts: $0.takeUnreported()) }
        totals.add(counts.filter { $0.counts != ClientCounts() }, at: loop.now)
    }

    /// A new sum stands for at least two meters, so an eighth of the places is free afterwards.
    private func retireQuietest() {
        let ranked = advancedMeters().dropLast().map {
            (meter: $0, weight: $0.reading.counts.weight)
        }
        .sorted { ($0.weight, $0.meter.id) < ($1.weight, $1.meter.id) }
        let leaving = ranked.prefix(Self.capacity / 4)
        var sharers: [ClientName: Int] = [:]
        for (meter, weight) in leaving {
            let place = meter.id % Self.capacity
            meters[place] = nil
            places[meter.name] = nil
            freePlaces.append(place)
            if weight > 0 { sharers[meter.name.withoutClientID, default: 0] += 1 }
        }
        report(leaving.map(\.meter))
        for (meter, _) in leaving {
            let sum = meter.name.withoutClientID
            let hasSum = places[sum] != nil || sharers[sum, default: 0] > 1
            meter.retire(into: hasSum ? self.meter(named: sum) : unlisted)
        }
    }
}

extension ClientName {
    fileprivate var withoutClientID: ClientName {
        ClientName(principal: principal, address: address, isNode: isNode)
    }
}
