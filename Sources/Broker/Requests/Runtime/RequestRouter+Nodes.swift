internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Tells a connection whether it is another node's, so that clients cannot lock that node out.
///
/// A node has a node's client id, and may do what nodes do. Without an authorizer any client can pass for one, which
/// gains it no more than one of a bounded number of places.
extension RequestRouter {
    private static let nodeClientIDs = [
        "apus-quorum", "apus-broker", "apus-controller", "apus-balancer",
    ]

    /// What stands between `apus` and a node's id.
    private static let nodeUses = [
        "audit", "clock", "dead-letters", "hanging-transactions", "keeper", "lag", "markers",
        "repair", "replica",
        "share-states", "survey", "transactions",
    ]

    /// Whether a request has a client id such as `apus-replica-1`, or Kafka's `broker-1-fetcher-0`.
    static func hasClientIDOfNode(_ frame: Bytes) -> Bool {
        var reader = ByteReader(frame, elements: 100)
        return isOfNode(clientID: (try? RequestHeader(from: &reader))?.clientId)
    }

    /// The same for exactly the ids that this cluster's nodes use, so that no client's load is taken for theirs. A standby is a client.
    static func isOfThisCluster(clientID: String?) -> Bool {
        guard let id = clientID, isOfNode(clientID: id) else { return false }
        let words = id.split(separator: "-")
        if words.count <= 2 { return true }
        if words[0] == "broker" { return words[2] == "fetcher" || words[2] == "txn" }
        return nodeUses.contains(words.dropFirst().dropLast().joined(separator: "-"))
    }

    static func isOfNode(clientID: String?) -> Bool {
        guard let id = clientID, id.utf8.count <= ConnectionMemo.longestName else { return false }
        let words = id.split(separator: "-")
        guard words.count > 2 else { return nodeClientIDs.contains(id) }
        return words[0] == "apus" && Int32(words[words.count - 1]) != nil
            || words[0] == "broker" && Int32(words[1]) != nil
    }

    /// Closes a client's connection that was accepted beyond the limits.
    func identify(_ connection: any Connection, as principal: Principal, hasClientIDOfNode: Bool) {
        connection.identify(
            asNode: hasClientIDOfNode
                && rules.access?.isNode(principal, at: connection.peerAddress) != false)
    }
}
