internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// The brokers' addresses, and which of them to ask for metadata. Performs no I/O.
///
/// Inputs: metadata, a failed request for metadata, a connection that opened, a rebootstrap.
/// Invariant: only metadata with the first cluster id that was seen is accepted.
struct BrokerDirectory {
    private let bootstrap: [Endpoint]
    private let rebootstrapMilliseconds: Int64
    private var endpoints: [BrokerID: Endpoint] = [:]
    private(set) var controller: BrokerID?
    /// Metadata has named all brokers. Other responses name only a leader or a coordinator.
    private(set) var knowsAll = false
    private(set) var clusterID: String?
    /// The brokers before the last rebootstrap. They are a last resort, because the bootstrap
    /// servers may be the ones that stay down.
    private var former: [Endpoint] = []
    /// Where a broker has responded.
    private var reached: Set<Endpoint> = []
    private(set) var wasAnyReached = false
    /// The addresses that took no connection or gave no metadata, the most recent one last.
    private var failed: [(address: String, at: MonotonicTime)] = []
    private var failingSince: MonotonicTime?

    init(_ configuration: ClusterConfiguration) {
        bootstrap = configuration.servers.endpoints
        rebootstrapMilliseconds = configuration.rebootstrapMilliseconds
    }

    var isEmpty: Bool { endpoints.isEmpty }
    var count: Int { endpoints.count }

    func endpoint(of broker: BrokerID) -> Endpoint? { endpoints[broker] }

    func wasReached(_ endpoint: Endpoint) -> Bool { reached.contains(endpoint) }

    /// In this order: bootstrap servers and brokers that were reached, those that were not, former
    /// brokers, and those that have failed.
    var candidates: [Endpoint] {
        var seen: Set<Endpoint> = []
        let current = bootstrap + listed
        let all = (current.filter(reached.contains) + current + former).filter {
            seen.insert($0).inserted
        }
        let addresses = failed.map(\.address)
        return all.filter { !addresses.contains($0.description) }
            + addresses.compactMap { address in all.first { $0.description == address } }
    }

    /// The same, but with each further `turn` another one comes first. One that has failed in the
    /// last 30 seconds gets no turn, and neither does one that the cluster no longer lists.
    func candidates(turn: Int, now: MonotonicTime) -> [Endpoint] {
        var all = candidates
        let resting = failed.filter { now.milliseconds(since: $0.at) < 30_000 }.map(\.address)
        let listed = turn > 0 && knowsAll ? listed : []
        let places = all.indices.filter {
            !resting.contains(all[$0].description) && (listed.isEmpty || listed.contains(all[$0]))
        }
        if !places.isEmpty { all.insert(all.remove(at: places[turn % places.count]), at: 0) }
        return all
    }

    private var listed: [Endpoint] { endpoints.sorted { $0.key < $1.key }.map(\.value) }

    mutating func noteReached(_ endpoint: Endpoint) {
        reached.insert(endpoint)
        wasAnyReached = true
    }

    mutating func learn(_ broker: BrokerID, _ endpoint: Endpoint) { endpoints[broker] = endpoint }

    mutating func accept(_ response: MetadataResponse, from address: String) throws {
        if let expected = clusterID, let found = response.clusterId, expected.exact != found.exact {
            throw ClientError.wrongCluster(address: address, expected: expected, found: found)
        }
        clusterID = clusterID ?? response.clusterId
        failed.removeAll { $0.address == address }
        failingSince = nil
        if response.brokers.isEmpty { forget() } else { former = [] }
        endpoints = Dictionary(
            response.brokers.map { (BrokerID($0.nodeId), $0.endpoint) },
            uniquingKeysWith: { first, _ in first })
        knowsAll = !endpoints.isEmpty
        controller = response.controllerId < 0 ? nil : BrokerID(response.controllerId)
    }

    /// Makes an address the last of the candidates.
    mutating func demote(_ address: String, now: MonotonicTime) {
        let known = candidates.map(\.description)
        failed = failed.filter { $0.address != address && known.contains($0.address) }
        failed.append((address, now))
    }

    /// Returns whether metadata has been missing for so long that it is time to rebootstrap.
    mutating func noteFailure(at address: String, now: MonotonicTime) -> Bool {
        demote(address, now: now)
        let since = failingSince ?? now
        failingSince = since
        return now.milliseconds(since: since) >= rebootstrapMilliseconds
    }

    mutating func forget() {
        if !endpoints.isEmpty { former = listed }
        reached.formIntersection(bootstrap + former)
        (endpoints, controller, failed, failingSince) = ([:], nil, [], nil)
        knowsAll = false
    }
}

extension MetadataResponse.MetadataResponseBroker {
    var endpoint: Endpoint { Endpoint(host: host, port: UInt16(clamping: port)) }
}
