internal import ApusNetworking
internal import ApusPrimitives

/// Two connections that are each other's peers.
///
/// States: *whole*; *severed*, when nothing passes any more.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class Link: @unchecked Sendable {
    private let fabric: Fabric
    let client: SimulatedConnection
    let server: SimulatedConnection
    /// Of the server's listener.
    let port: UInt16
    private let toClient: Flow
    private let toServer: Flow
    let hasSlowReader: Bool
    private(set) var isSevered = false
    /// What waits on the way to the client, in order; nil unless responses are held back.
    private var held: [Agenda.Job]?

    private static let ordinaryWindow = 64 << 10
    private static let smallWindow = 700
    /// Microseconds that a slow client takes for each piece that comes.
    private static let slowness: ClosedRange<Int64> = 1000...60_000

    init(fabric: Fabric, client: SimulatedConnection, server: SimulatedConnection, port: UInt16) {
        self.fabric = fabric
        self.port = port
        self.client = client
        self.server = server
        toClient = Flow(fabric: fabric, from: server.ownHost, port: port, to: client.ownHost)
        toServer = Flow(fabric: fabric, from: client.ownHost, to: server.ownHost)
        hasSlowReader = fabric.agenda.chance(percent: fabric.weather.slowReaderPercent)
        fabric.add(self)
    }

    private var agenda: Agenda { fabric.agenda }

    /// The client reads slowly, while the weather has such clients.
    private var isSlow: Bool { hasSlowReader && fabric.weather.slowReaderPercent > 0 }

    /// Bytes that may be on their way in one direction.
    var window: Int { isSlow ? Self.smallWindow : Self.ordinaryWindow }

    private func peer(of end: SimulatedConnection) -> SimulatedConnection {
        end === client ? server : client
    }

    private func flow(to receiver: SimulatedConnection) -> Flow {
        receiver === client ? toClient : toServer
    }

    /// Whether its ends are on these two hosts, in either order.
    func joins(_ one: String, _ other: String) -> Bool {
        Set([client.ownHost, server.ownHost]) == [one, other]
    }

    /// Both ends exist and can reach each other.
    var isWhole: Bool {
        !isSevered && [client, server].allSatisfy { !$0.isClosed && !$0.home.isEnded }
    }

    /// Whether a TCP keep-alive would be acknowledged now. The machine does that even if its process stands still.
    var isAcknowledged: Bool {
        let from = client.ownHost
        let to = server.ownHost
        return isWhole && !fabric.isDark(from) && !fabric.isDark(to)
            && fabric.isOpen(from: from, to: to) && fabric.isOpen(from: to, to: from)
            && fabric.isOpen(from: from, to: to, port: port)
    }

    /// A firewall forgets the link: nothing passes any more, and nobody is told.
    func forget() { cut([]) }

    /// Nothing passes from here on. Those in `notices` hear of it, sooner or later.
    func cut(_ notices: Notices) {
        if isSevered { return }
        isSevered = true
        toClient.discard()
        toServer.discard()
        fabric.remove(self)
        for (end, notice) in [(client, Notices.client), (server, .server)]
        where notices.contains(notice) {
            agenda.after(microseconds: fabric.latency()) {
                end.home.post { end.peerIsGone(abruptly: true) }
            }
        }
    }

    var isHolding: Bool { held != nil }

    /// Nothing reaches the client until `releaseResponses`.
    func holdResponses() { held = held ?? [] }

    func releaseResponses() { for job in held.take() ?? [] { pass(to: client, job) } }

    /// Carries a piece from `sender` to its peer.
    func carry(_ piece: Bytes, from sender: SimulatedConnection) {
        let receiver = peer(of: sender)
        flow(to: receiver).send(piece) { [self] part in
            arrive(at: receiver) { [self] in
                if receiver.isClosed || receiver.home.isEnded { return refuse(sender) }
                agenda.note(UInt64(CRC32C.checksum(part)))
                receiver.home.post { receiver.arrived(part) }
            }
        }
    }

    /// `sender` is closed: its peer hears of it after everything that was sent.
    func carryEnd(from sender: SimulatedConnection) {
        let receiver = peer(of: sender)
        let isAbrupt = agenda.chance(percent: 50)
        flow(to: receiver).send(.empty) { [self] _ in
            arrive(at: receiver) { receiver.home.post { receiver.peerIsGone(abruptly: isAbrupt) } }
        }
        if receiver.isClosed { fabric.remove(self) }
    }

    /// `receiver` has taken so many bytes, so its peer may send on.
    func taken(_ count: Int, by receiver: SimulatedConnection) {
        let sender = peer(of: receiver)
        agenda.after(microseconds: fabric.latency()) { [self] in
            pass(to: sender) {
                if !sender.home.isEnded { sender.home.post { sender.mayHaveRoom(for: count) } }
            }
        }
    }

    private func arrive(at receiver: SimulatedConnection, _ job: @escaping Agenda.Job) {
        var delay = fabric.latency()
        if isSlow, receiver === client { delay += agenda.choose(Self.slowness) }
        let soonest = MonotonicTime(nanoseconds: agenda.now.nanoseconds + delay * 1000)
        let after = MonotonicTime(nanoseconds: receiver.lastArrival.nanoseconds + 1000)
        receiver.lastArrival = max(soonest, after)
        agenda.at(receiver.lastArrival) { [self] in pass(to: receiver, job) }
    }

    /// Runs `job`, which reaches `receiver`, as soon as the way there is open.
    private func pass(to receiver: SimulatedConnection, _ job: @escaping Agenda.Job) {
        if receiver === client, held?.append(job) != nil { return }
        fabric.pass(from: peer(of: receiver).ownHost, to: receiver.ownHost) { [self] in
            fabric.pass(from: client.ownHost, to: server.ownHost, port: port) { [self] in
                if !isSevered { job() }
            }
        }
    }

    /// Nobody is there to take what `sender` sent: its machine says so, if it runs.
    private func refuse(_ sender: SimulatedConnection) {
        if fabric.isDark(peer(of: sender).ownHost) { return }
        agenda.after(microseconds: fabric.latency()) { [self] in
            pass(to: sender) { sender.home.post { sender.peerIsGone(abruptly: true) } }
        }
    }
}
