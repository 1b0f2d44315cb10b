internal import ApusPrimitives
internal import ApusTestSupport
internal import Glibc
internal import Testing

@testable internal import ApusNetworking

@Suite("IPv4, IPv6, and names with several addresses") struct AddressTests {
    private static let hasIPv6: Bool = {
        let loopback = Endpoint(host: "::1", port: 0)
        guard let (socket, _) = try? SocketListener.bind(loopback, ListenerOptions()) else {
            return false
        }
        close(socket)
        return true
    }()

    @Test(
        "0.0.0.0 takes clients of both kinds, and sees each by its own address",
        arguments: hasIPv6 ? ["127.0.0.1", "::1"] : ["127.0.0.1"])
    func everyAddress(host: String) throws {
        let fixture = try Fixture(onFrame: echo)
        let seen = Inbox<String>()
        let listener = try fixture.group.listen(
            on: Endpoint(host: "0.0.0.0", port: 0), name: "A", options: ListenerOptions()
        ) { connection in
            seen.add(connection.peerAddress)
            return ScriptedHandler(echo) { _ in }
        }
        fixture.group.connect(
            to: Endpoint(host: host, port: listener.endpoint.port), on: fixture.group.loops[0],
            options: ConnectionOptions(), timeoutMilliseconds: 600_000,
            makeHandler: { _ in ScriptedHandler(echo) { _ in } }, failed: { seen.add("\($0)") })
        #expect(try seen.next() == host)
    }

    @Test("0.0.0.0 can leave IPv6 to another listener")
    func sharedPort() throws {
        var options = ListenerOptions()
        options.leavesIPv6 = true
        let (socket, address) = try EventLoopGroup.bindSocket(
            to: Endpoint(host: "0.0.0.0", port: 0), options)
        close(socket)
        #expect(!address.isIPv6)
    }

    @Test("an attempt fails if its loop ends while the name is being resolved")
    func endDuringLookup() throws {
        let fixture = try Fixture(onFrame: echo)
        let loop = try #require(fixture.group.loops[0] as? SocketLoop)
        let (events, gate, background) = (Inbox<String>(), WakeUp(), BackgroundThreads())
        defer { gate.wake() }
        loop.execute {
            OutboundAttempt(
                id: 0, endpoint: Endpoint(host: "broker", port: 1), loop: loop,
                options: ConnectionOptions(), makeHandler: { _ in ScriptedHandler(echo) { _ in } },
                failed: { events.add("\($0)") }
            ).start(timeoutMilliseconds: 6_000_000, background: background) { _ in
                events.add("resolving")
                gate.sleep()
                return []
            }
        }
        #expect(try events.next() == "resolving")
        fixture.group.shutdown(drainMilliseconds: 0)
        #expect(try events.next() == "cannot connect to broker:1: the process is stopping")
    }

    @Test("the next address of a name is tried while the first is silent")
    func silentAddress() throws {
        let fixture = try Fixture(onFrame: echo)
        // Linux drops new connections' packets while a listener's backlog is full.
        let (socket, silent) = try SocketListener.bind(
            Endpoint(host: "127.0.0.1", port: 0), ListenerOptions())
        defer { close(socket) }
        _ = System.listen(socket, backlog: 0)
        let filler = try RawClient(port: silent.endpoint.port)
        defer { filler.close() }
        var waiting = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
        while unsafe poll(&waiting, 1, CInt(clamping: HangDeadline.milliseconds)) < 0 {}

        let alive = try SocketAddress.resolve(fixture.listener.endpoint, listening: false)
        let loop = try #require(fixture.group.loops[0] as? SocketLoop)
        let reached = Inbox<String>()
        let background = BackgroundThreads()
        loop.execute {
            OutboundAttempt(
                id: 0, endpoint: Endpoint(host: "broker", port: 1), loop: loop,
                options: ConnectionOptions(),
                makeHandler: { connection in
                    reached.add(connection.peer)
                    return ScriptedHandler(echo) { _ in }
                }, failed: { reached.add("\($0)") }
            ).start(timeoutMilliseconds: 6_000_000, background: background) { _ in
                [silent, silent] + alive
            }
        }
        #expect(try reached.next() == fixture.listener.endpoint.description)
    }
}
