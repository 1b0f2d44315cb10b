package import ApusPrimitives
package import ApusRecordFormat

/// A copy of the metadata log: a node, and the directory in which it keeps the log (KIP-853).
///
/// A node whose disk was replaced is another replica: it has forgotten its votes and its records.
package struct QuorumReplica: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let id: BrokerID
    /// Zero where it is not known: with `kraft.version` 0, and from peers of old versions.
    package let directoryID: UUID128

    package init(id: BrokerID, directoryID: UUID128 = .zero) {
        self.id = id
        self.directoryID = directoryID
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.id, left.directoryID) < (right.id, right.directoryID)
    }

    package var description: String {
        directoryID == .zero ? "\(id)" : "\(id) (directory \(directoryID))"
    }
}

/// A node of the quorum and its addresses, one for each controller listener.
package struct QuorumPeer: Sendable, Equatable {
    package let id: BrokerID
    /// Empty where no address is known.
    package var endpoints: [QuorumVoter.Endpoint]

    package init(id: BrokerID, endpoints: [QuorumVoter.Endpoint] = []) {
        self.id = id
        self.endpoints = endpoints
    }
}
