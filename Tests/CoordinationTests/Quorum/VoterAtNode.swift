import ApusMetadata
import ApusPrimitives
import ApusRecordFormat

extension QuorumVoter {
    /// A voter on the machine that its id names.
    init(at replica: QuorumReplica) {
        self.init(
            id: replica.id, directoryID: replica.directoryID,
            endpoints: Self.endpoints(of: replica.id), kraftVersions: 0...1)
    }

    static func endpoints(of id: BrokerID) -> [Endpoint] {
        [Endpoint(name: "CONTROLLER", host: "node-\(id)", port: 9093)]
    }
}
