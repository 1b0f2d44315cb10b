/// The context of a sink's task. It also knows the partitions that other instances have.
package protocol SinkContext: ConnectorContext {
    func partitionCount(of topic: String) async throws -> Int
    /// The offset after each partition's last record, whether that is committed or not.
    func ends(of topic: String) async throws -> [Int64]
    /// How far the connector's instances have committed each partition.
    func positions(in topic: String) async throws -> [Int: Int64]
}
