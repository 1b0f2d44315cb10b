package import ApusPrimitives

/// A request of ZooKeeper's client protocol. Paths include the chroot.
package enum ZooKeeperRequest: Sendable, Equatable {
    /// Everybody may read and change the new znode. An ephemeral one ends with its session.
    case create(String, Bytes, isEphemeral: Bool)
    case delete(String, version: Int32)
    case exists(String)
    case getData(String)
    case setData(String, Bytes, version: Int32)
    case getChildren(String)
    case closeSession

    private static let allPermissions: Int32 = 31

    /// With its length before it.
    package func frame(number: Int32) -> Bytes {
        ByteWriter.zooKeeperFrame { writer in
            writer.write(number)
            func begin(_ operation: Int32, _ path: String) {
                writer.write(operation)
                writer.write(bytes: Bytes(path), compact: false)
            }
            switch self {
            case .create(let path, let data, let isEphemeral):
                begin(1, path)
                writer.write(bytes: data, compact: false)
                writer.write(1 as Int32)
                writer.write(Self.allPermissions)
                for part in ["world", "anyone"] { writer.write(bytes: Bytes(part), compact: false) }
                writer.write(isEphemeral ? 1 : 0 as Int32)
            case .delete(let path, let version):
                begin(2, path)
                writer.write(version)
            case .exists(let path): begin(3, path)
            case .getData(let path): begin(4, path)
            case .setData(let path, let data, let version):
                begin(5, path)
                writer.write(bytes: data, compact: false)
                writer.write(version)
            case .getChildren(let path): begin(8, path)
            case .closeSession: writer.write(-11 as Int32)
            }
            switch self {
            // No watch.
            case .exists, .getData, .getChildren: writer.write(false)
            default: break
            }
        }
    }

    /// Reads the response to this request, which was sent with `number`.
    package func reply(in frame: Bytes, number: Int32) throws(ZooKeeperFault) -> ZooKeeperReply {
        var reader = ByteReader(frame)
        do throws(DecodeError) {
            if try reader.readInt32() == number {
                try reader.skip(8)
                let code = try reader.readInt32()
                return code == 0 ? try result(from: &reader) : .failed(.init(rawValue: code))
            }
        } catch {
            throw ZooKeeperFault("a response is malformed: \(error)")
        }
        throw ZooKeeperFault("a response belongs to another request")
    }

    private func result(from reader: inout ByteReader) throws(DecodeError) -> ZooKeeperReply {
        switch self {
        case .create, .delete, .setData, .closeSession: return .done
        case .exists: return .node(try Znode(.empty, &reader))
        case .getData:
            let data = try reader.readNullableBytes(compact: false) ?? .empty
            return .node(try Znode(data.detached, &reader))
        case .getChildren:
            var names: [String] = []
            for _ in 0..<(try reader.readNullableCount(compact: false) ?? 0) {
                names.append(try reader.readBytes(compact: false).text ?? "")
            }
            return .children(names)
        }
    }
}

package enum ZooKeeperReply: Sendable, Equatable {
    case done
    case node(Znode)
    case children([String])
    case failed(ZooKeeperCode)
}

/// What is known of one znode.
package struct Znode: Sendable, Equatable {
    /// Empty after `exists`.
    package var data: Bytes
    package var version: Int32
    /// The session of an ephemeral znode; 0 for any other.
    package var owner: Int64
    package var childCount: Int32

    package init(data: Bytes, version: Int32, owner: Int64, childCount: Int32) {
        (self.data, self.version, self.owner, self.childCount) = (data, version, owner, childCount)
    }

    /// Reads a `Stat`.
    fileprivate init(_ data: Bytes, _ reader: inout ByteReader) throws(DecodeError) {
        self.data = data
        // Two transaction ids and two times.
        try reader.skip(32)
        version = try reader.readInt32()
        // The versions of the children and of the ACL.
        try reader.skip(8)
        owner = try reader.readInt64()
        // The length of the data.
        try reader.skip(4)
        childCount = try reader.readInt32()
    }
}

/// An error code of ZooKeeper.
package struct ZooKeeperCode: RawRepresentable, Sendable, Equatable {
    package let rawValue: Int32

    package init(rawValue: Int32) { self.rawValue = rawValue }

    package static let noNode = Self(rawValue: -101)
    package static let noAuth = Self(rawValue: -102)
    package static let badVersion = Self(rawValue: -103)
    package static let nodeExists = Self(rawValue: -110)
    package static let loginRequired = Self(rawValue: -124)

    var asksForLogin: Bool { self == .noAuth || self == .loginRequired }
}

/// Why the other end of a connection is not taken for a ZooKeeper.
package struct ZooKeeperFault: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

extension ByteWriter {
    /// What `body` writes, with its length before it.
    package static func zooKeeperFrame(_ body: (inout ByteWriter) -> Void) -> Bytes {
        var writer = ByteWriter()
        writer.write(0 as Int32)
        body(&writer)
        writer.patch(Int32(writer.totalCount - 4), at: 0)
        return writer.finish()
    }
}
