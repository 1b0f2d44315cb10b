internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// DescribeClientLoad, version 0: what each client of this broker has done in the last 15 to 30 s, for `apus top` and
/// the console. Kafka has no such request.
///
/// Of more than `mostClients`, it lists those that lead in some count, and the sum of the others.
struct DescribeClientLoadHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    private static let (mostClients, leadersOfCount) = (1000, 100)

    let clients: ClientLoads
    let background: any BackgroundWork

    func handle(_: DescribeClientLoadRequest, _ call: Call<DescribeClientLoadResponse>) {
        let call = call.holdingConnection()
        clients.read { readings, window in
            let isTaken = background.submit(to: .requests) {
                var response = DescribeClientLoadResponse()
                response.windowMs = Int32(clamping: window)
                response.clients = Self.bounded(Self.merged(readings)).map { .init($0) }
                call.answer(response)
            }
            if !isTaken { call.answer(.error(.requestTimedOut)) }
        }
    }

    private static func merged(_ readingsOfLoops: [[ClientReading]]) -> [ClientReading] {
        var places: [ClientName: Int] = [:]
        var merged: [ClientReading] = []
        for reading in readingsOfLoops.joined() {
            if let place = places[reading.name] {
                merged[place].add(reading)
            } else {
                places[reading.name] = merged.count
                merged.append(reading)
            }
        }
        return merged
    }

    private static func bounded(_ readings: [ClientReading]) -> [ClientReading] {
        if readings.count <= mostClients { return readings }
        let measures: [(ClientCounts) -> Int64] = [
            \.requests, \.bytesIn, \.bytesOut, \.errors, \.throttledNanoseconds, \.connections,
            \.batches, \.emptyFetches, \.rebalances,
        ]
        var leaders = Set<Int>()
        for measure in measures {
            let values = readings.map { measure($0.counts) }
            let ranked = values.indices.filter { values[$0] > 0 }.sorted { values[$0] > values[$1] }
            leaders.formUnion(ranked.prefix(leadersOfCount))
        }
        var listed: [ClientReading] = []
        var others = ClientReading(name: .unlisted)
        for (place, reading) in readings.enumerated() {
            if leaders.contains(place), reading.name != .unlisted {
                listed.append(reading)
            } else {
                others.add(reading)
            }
        }
        return listed + [others]
    }
}

extension DescribeClientLoadResponse.ClientLoad {
    fileprivate init(_ reading: ClientReading) {
        self.init()
        let (name, counts) = (reading.name, reading.counts)
        principal = name.principal?.text
        clientId = name.clientID?.text
        address = name.address
        isNode = name.isNode
        if name != .unlisted, let software = reading.software {
            softwareName = software.name
            softwareVersion = software.version
        }
        requests = counts.requests
        bytesIn = counts.bytesIn
        bytesOut = counts.bytesOut
        errors = counts.errors
        lastError = reading.lastError
        throttledMs = counts.throttledNanoseconds / 1_000_000
        connections = counts.connections
        batches = counts.batches
        producedBytes = counts.producedBytes
        emptyFetches = counts.emptyFetches
        rebalances = counts.rebalances
    }
}

extension DescribeClientLoadRequest: ClusterRequest {
    static var wish: AccessOperation { .describe }
}
