import ApusNetworking
import ApusPrimitives
import Testing

@Suite("A listener before it accepts") struct ListenerTests {
    @Test("it refuses connections, and keeps its port")
    func refuses() throws {
        let fixture = try Fixture(onFrame: echo)
        let listener = try fixture.group.bind(
            to: Endpoint(host: "127.0.0.1", port: 0), name: "A", options: ListenerOptions())
        #expect(throws: SocketFailed.self) { _ = try RawClient(port: listener.endpoint.port) }
        #expect(throws: NetworkError.self) {
            _ = try fixture.group.bind(to: listener.endpoint, name: "B", options: ListenerOptions())
        }
        listener.accept { _ in ScriptedHandler(echo) { _ in } }
        let client = try RawClient(port: listener.endpoint.port)
        try client.write(framed([1]))
        #expect(try client.readFrame() == [1])
    }

    @Test("it takes over a port whose closed connections the system still remembers")
    func afterRestart() throws {
        let before = try Fixture(onFrame: { _, connection in connection.close("done") })
        let old = try before.connect()
        try old.write(framed([1]))
        #expect(old.sawEnd())
        old.close()
        let after = try Fixture(onFrame: echo)
        before.listener.close()
        before.settle()
        let endpoint = before.listener.endpoint
        let listener = try after.group.bind(to: endpoint, name: "A", options: ListenerOptions())
        #expect(throws: NetworkError.self) {
            _ = try after.group.bind(to: endpoint, name: "B", options: ListenerOptions())
        }
        listener.accept { _ in ScriptedHandler(echo) { _ in } }
        let client = try RawClient(port: endpoint.port)
        try client.write(framed([2]))
        #expect(try client.readFrame() == [2])
    }
}
