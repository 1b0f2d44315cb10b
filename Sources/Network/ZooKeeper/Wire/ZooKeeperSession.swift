package import ApusPrimitives

/// A session, as the first response of a connection grants it.
package struct ZooKeeperSession: Sendable, Equatable {
    /// In milliseconds. Waits are derived from what the server says, so it has to be reasonable.
    static let timeouts: ClosedRange<Int64> = 100...600_000

    package let id: Int64
    /// Milliseconds of silence after which ZooKeeper ends the session.
    package let timeout: Int64

    /// The first frame of a connection. It asks for a new session, and names no transaction that it has seen:
    /// a ZooKeeper that has lost its data would refuse such a client.
    package static func request(timeout: Int64) -> Bytes {
        ByteWriter.zooKeeperFrame { writer in
            // The protocol's version and the last transaction.
            writer.writeZeros(12)
            writer.write(Int32(clamping: timeout))
            // The session and its password.
            writer.writeZeros(8)
            writer.write(bytes: Bytes([UInt8](repeating: 0, count: 16)), compact: false)
            // A server that is read-only will not do.
            writer.write(false)
        }
    }

    package init(response: Bytes) throws(ZooKeeperFault) {
        var reader = ByteReader(response)
        guard (try? reader.readInt32()) == 0, let granted = try? reader.readInt32(), granted > 0,
            let id = try? reader.readInt64(), id != 0
        else { throw ZooKeeperFault("it grants no session") }
        self.id = id
        timeout = min(max(Int64(granted), Self.timeouts.lowerBound), Self.timeouts.upperBound)
    }
}
