import ApusNetworking
import ApusPrimitives
import ApusZooKeeper

@testable import ApusSimulation

/// One ZooKeeper server on the simulated network, with sessions that expire. Its znodes and sessions survive `kill`.
///
/// `@unchecked Sendable`: only the thread that runs the agenda uses it.
final class MockZooKeeper: @unchecked Sendable {
    private final class Handler: ConnectionHandler {
        let server: MockZooKeeper
        var session: Int64?
        var isDeaf = false

        init(_ server: MockZooKeeper) { self.server = server }

        func received(frame: Bytes, on connection: any Connection) {
            if isDeaf { return }
            do { try server.serve(frame, self, connection) } catch {
                server.scene.judge.accuse("a request to ZooKeeper is malformed: \(error)")
            }
        }

        func closed(_ connection: any Connection, reason: String) {}
    }

    static let host = "zookeeper"

    private unowned let scene: ClusterScene
    private var network: SimulatedNetwork?
    private var sessions: [Int64: (timeout: Int64, heard: MonotonicTime)] = [:]
    private var lastSession: Int64 = 0
    private var stored: [String: Znode] = [:]
    /// Of the changes that had data, so not of parents.
    private(set) var writeCount = 0
    /// After this write the writer's connection gets no more responses.
    var lastAnsweredWrite: Int?
    /// The host that made that write.
    private(set) var unansweredHost: String?
    /// Every request fails with this.
    var refusal: ZooKeeperCode?

    init(in scene: ClusterScene) { self.scene = scene }

    var znodes: [String: Znode] {
        let dead = sessions.filter { $0.value.heard.adding(milliseconds: $0.value.timeout) < now }
        for id in dead.keys { end(id) }
        return stored
    }

    private var now: MonotonicTime { scene.agenda.now }

    subscript(path: String) -> String? {
        get { znodes[path]?.data.text }
        set {
            stored[path] = newValue.map {
                Znode(data: Bytes($0), version: 0, owner: 0, childCount: 0)
            }
        }
    }

    func children(of path: String) -> [String] {
        znodes.keys.filter { $0.hasPrefix(path + "/") }.map { String($0.dropFirst(path.count + 1)) }
            .filter { !$0.contains("/") }.sorted()
    }

    func start() throws {
        let network = SimulatedNetwork(
            fabric: scene.fabric, host: Self.host, lifetime: Lifetime(), loops: 1, seed: 1)
        self.network = network
        for id in sessions.keys { sessions[id]?.heard = now }
        _ = try network.listen(
            on: Endpoint(host: Self.host, port: 2181), name: "", options: .init()
        ) {
            [self] _ in Handler(self)
        }
    }

    func kill() { network.take()?.die(isSilent: false) }

    func wipe() { (stored, sessions) = ([:], [:]) }

    func expireSessions() { for id in sessions.keys { end(id) } }

    private func end(_ session: Int64) {
        sessions[session] = nil
        stored = stored.filter { $0.value.owner != session }
    }

    private func serve(_ frame: Bytes, _ client: Handler, _ connection: any Connection) throws {
        var reader = ByteReader(frame)
        _ = znodes
        guard let session = client.session else {
            try reader.skip(12)
            let timeout = try reader.readInt32()
            lastSession += 1
            (client.session, sessions[lastSession]) = (lastSession, (Int64(timeout), now))
            let granted = ByteWriter.zooKeeperFrame { writer in
                writer.write(0 as Int32)
                writer.write(timeout)
                writer.write(lastSession)
            }
            return connection.send([.bytes(granted)])
        }
        guard sessions[session] != nil else { return connection.close("the session has expired") }
        sessions[session]?.heard = now
        let (number, request) = (try reader.readInt32(), try Self.request(&reader))
        let before = writeCount
        let reply = refusal.map { .failed($0) } ?? apply(request, in: session)
        if writeCount > before, writeCount == lastAnsweredWrite {
            (client.isDeaf, unansweredHost) = (true, connection.peerAddress)
            return
        }
        connection.send([.bytes(Self.frame(of: reply, to: request, number))])
        if request == .closeSession || refusal == .loginRequired { connection.finish("it is over") }
    }

    private func apply(_ request: ZooKeeperRequest, in session: Int64) -> ZooKeeperReply {
        switch request {
        case .closeSession: end(session)
        case .create(let path, let data, let isEphemeral):
            let parent = String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)])
            guard parent.isEmpty || stored[parent] != nil else { return .failed(.noNode) }
            guard stored[path] == nil else { return .failed(.nodeExists) }
            stored[path] = Znode(
                data: data, version: 0, owner: isEphemeral ? session : 0, childCount: 0)
            if !data.isEmpty { writeCount += 1 }
        case .delete(let path, let version), .setData(let path, _, let version):
            guard var znode = stored[path] else { return .failed(.noNode) }
            guard znode.version == version else { return .failed(.badVersion) }
            stored[path] = nil
            guard case .setData(_, let data, _) = request else { break }
            (znode.data, znode.version) = (data, version + 1)
            stored[path] = znode
            writeCount += 1
        case .exists(let path), .getData(let path):
            guard var znode = stored[path] else { return .failed(.noNode) }
            znode.childCount = Int32(children(of: path).count)
            return .node(znode)
        case .getChildren(let path):
            return stored[path] == nil ? .failed(.noNode) : .children(children(of: path))
        }
        return .done
    }

    private static func request(_ reader: inout ByteReader) throws -> ZooKeeperRequest {
        let operation = try reader.readInt32()
        if operation == -11 { return .closeSession }
        let path = try reader.readBytes(compact: false).text ?? ""
        switch operation {
        case 1:
            let data = try reader.readBytes(compact: false).detached
            // One entry of an ACL.
            try reader.skip(8)
            for _ in 0..<2 { _ = try reader.readBytes(compact: false) }
            return .create(path, data, isEphemeral: try reader.readInt32() == 1)
        case 2: return .delete(path, version: try reader.readInt32())
        case 3: return .exists(path)
        case 4: return .getData(path)
        case 5:
            let data = try reader.readBytes(compact: false).detached
            return .setData(path, data, version: try reader.readInt32())
        case 8: return .getChildren(path)
        default: throw Violation("operation \(operation)")
        }
    }

    static func frame(of reply: ZooKeeperReply, to request: ZooKeeperRequest, _ number: Int32)
        -> Bytes
    {
        ByteWriter.zooKeeperFrame { writer in
            writer.write(number)
            writer.writeZeros(8)
            if case .failed(let code) = reply { return writer.write(code.rawValue) }
            writer.writeZeros(4)
            if case .children(let names) = reply {
                writer.write(Int32(names.count))
                for name in names { writer.write(bytes: Bytes(name), compact: false) }
            }
            guard case .node(let znode) = reply else { return }
            if case .getData = request { writer.write(bytes: znode.data, compact: false) }
            writer.writeZeros(32)
            writer.write(znode.version)
            writer.writeZeros(8)
            writer.write(znode.owner)
            writer.write(Int32(znode.data.count))
            writer.write(znode.childCount)
            writer.writeZeros(8)
        }
    }
}
