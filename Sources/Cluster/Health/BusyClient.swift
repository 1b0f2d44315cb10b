internal import ApusPrimitives
package import ApusWireProtocol

/// What one client has lately asked of all brokers. Rates are per second.
package struct BusyClient: Sendable {
    /// A habit that costs the brokers more than the client's records do, or that slows the client.
    package enum Sign: String, Sendable {
        case pollLoop = "tight poll loop"
        case tinyBatches = "tiny batches"
        case rebalancing
        case reconnecting
        case failing
        case throttled
    }

    private struct Name: Hashable {
        let principal: ExactString?
        var clientID: ExactString?
        let address: ExactString
        let isNode: Bool

        /// With a star for the digits at the end of the client id.
        var withoutNumber: Name {
            guard let id = clientID?.text else { return self }
            let digits = id.reversed().prefix { $0.isASCII && $0.isNumber }.count
            var name = self
            if digits > 0 { name.clientID = "\(id.dropLast(digits))*".exact }
            return name
        }
    }

    /// So many numbered clients share a line.
    private static let familySize = 25

    private let name: Name

    /// nil in the sum of all clients that are not listed.
    package var principal: String? { name.principal?.text }
    /// nil in a sum of several clients.
    package var clientID: String? { name.clientID?.text }
    package var address: String { name.address.text }
    package var isNode: Bool { name.isNode }
    /// Its name and version; empty if the client has not said them.
    package private(set) var software = ""
    package private(set) var requests = 0.0
    package private(set) var bytesIn = 0.0
    package private(set) var bytesOut = 0.0
    package private(set) var errors = 0.0
    package private(set) var lastError: String?
    /// The percentage of the time, at the broker that throttles it most.
    package private(set) var throttledPercent = 0.0
    package private(set) var connections = 0.0
    package private(set) var batches = 0.0
    package private(set) var emptyFetches = 0.0
    /// A count, not a rate.
    package private(set) var rebalances = 0.0
    private var producedBytes = 0.0

    /// The thresholds are in `docs/operating/load.md`.
    package var signs: [Sign] {
        var signs: [Sign] = []
        if emptyFetches >= 20 { signs.append(.pollLoop) }
        if batches >= 100, producedBytes < 1024 * batches { signs.append(.tinyBatches) }
        if rebalances >= 4 { signs.append(.rebalancing) }
        if connections >= 5 { signs.append(.reconnecting) }
        if errors >= 5 { signs.append(.failing) }
        if throttledPercent > 0 { signs.append(.throttled) }
        return isNode ? [] : signs
    }

    /// The signs in words.
    package var remark: String {
        signs.map { sign -> String in
            if sign == .failing, let lastError { return "failing with \(lastError)" }
            return sign.rawValue
        }.joined(separator: ", ")
    }

    /// Sums up the responses of several brokers. Clients with a sign come first, and then the busiest.
    package static func ranked(_ responses: [DescribeClientLoadResponse]) -> [BusyClient] {
        let single = sums(of: responses) { $0 }
        // A program that creates a client for each job numbers their ids, and none of them stands out alone.
        let brief = single.filter { $0.signs.isEmpty && $0.connections > 0 && $0.requests < 5 }
        let families = Dictionary(grouping: brief.map(\.name), by: \.withoutNumber)
        let joined = Set(families.values.filter { $0.count >= familySize }.joined())
        let clients =
            joined.isEmpty
            ? single : sums(of: responses) { joined.contains($0) ? $0.withoutNumber : $0 }
        let ranks = clients.map { ($0.signs.isEmpty ? 0 : 1, $0.weight) }
        return clients.indices.sorted { ranks[$0] > ranks[$1] }.map { clients[$0] }
    }

    private static func sums(of responses: [DescribeClientLoadResponse], as line: (Name) -> Name)
        -> [BusyClient]
    {
        var places: [Name: Int] = [:]
        var clients: [BusyClient] = []
        for response in responses {
            for load in response.clients {
                let name = line(
                    Name(
                        principal: load.principal?.exact, clientID: load.clientId?.exact,
                        address: load.address.exact, isNode: load.isNode))
                let place = places[name] ?? clients.count
                if place == clients.count {
                    places[name] = place
                    clients.append(BusyClient(name: name))
                }
                clients[place].add(load, seconds: Double(max(response.windowMs, 1000)) / 1000)
            }
        }
        return clients
    }

    private init(name: Name) { self.name = name }

    /// A request counts as much as 16 KiB of records.
    private var weight: Double { requests + (bytesIn + bytesOut) / 16_384 }

    private mutating func add(_ load: DescribeClientLoadResponse.ClientLoad, seconds: Double) {
        func rate(_ count: Int64) -> Double { Double(min(max(count, 0), 1 << 48)) / seconds }
        if !load.softwareName.isEmpty { software = "\(load.softwareName) \(load.softwareVersion)" }
        if load.lastError != 0 {
            lastError = ErrorCode(rawValue: load.lastError)?.name ?? "error \(load.lastError)"
        }
        requests += rate(load.requests)
        bytesIn += rate(load.bytesIn)
        bytesOut += rate(load.bytesOut)
        errors += rate(load.errors)
        throttledPercent = max(throttledPercent, min(rate(load.throttledMs) / 10, 100))
        connections += rate(load.connections)
        batches += rate(load.batches)
        producedBytes += rate(load.producedBytes)
        emptyFetches += rate(load.emptyFetches)
        rebalances += Double(min(max(load.rebalances, 0), 1 << 48))
    }
}
