package import ApusNetworking
package import ApusPrimitives

/// Where voters are found when the metadata log has their old addresses.
///
/// Only a leader can correct the log, and there is none while the voters cannot reach each other. So
/// a request that fails to reach a voter is also sent to the configured controllers. That is safe
/// because it names the voter's id and directory id, and any other node responds with an error.
///
/// Inputs: a request failed; a search ended. Effect: `address` returns where the voter was found,
/// until a request fails there or the log has another address.
package struct VoterAddresses {
    private struct Search: Hashable {
        let voter: BrokerID
        let endpoint: Endpoint
    }

    /// From `controller.quorum.voters`, with ids, and `controller.quorum.bootstrap.servers`, without.
    private let configured: [(id: BrokerID?, endpoint: Endpoint)]
    /// Where ZooKeeper has the other nodes.
    var listed: [(id: BrokerID?, endpoint: Endpoint)] = []
    private var found: [BrokerID: (recorded: Endpoint, actual: Endpoint)] = [:]
    private var searches: Set<Search> = []

    package init(configured: [(id: BrokerID?, endpoint: Endpoint)]) { self.configured = configured }

    package func address(of voter: BrokerID, recorded: Endpoint) -> Endpoint {
        guard let entry = found[voter], entry.recorded == recorded else { return recorded }
        return entry.actual
    }

    mutating func noteFailure(of voter: BrokerID, at endpoint: Endpoint) {
        if found[voter]?.actual == endpoint { found[voter] = nil }
    }

    /// Returns the addresses to try, leaving out those that are being tried already. The caller ends
    /// each with `endSearch`.
    mutating func beginSearch(for voter: BrokerID, notAt failed: Endpoint) -> [Endpoint] {
        (configured + listed).filter { id, endpoint in
            (id == nil || id == voter) && endpoint != failed
                && searches.insert(Search(voter: voter, endpoint: endpoint)).inserted
        }.map(\.endpoint)
    }

    mutating func endSearch(
        for voter: BrokerID, recorded: Endpoint, at endpoint: Endpoint, isFound: Bool
    ) {
        searches.remove(Search(voter: voter, endpoint: endpoint))
        if isFound { found[voter] = (recorded, endpoint) }
    }
}
