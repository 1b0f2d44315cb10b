import ApusNetworking
import ApusPrimitives
import ApusSimulation
import ApusWireProtocol

/// A cluster of one broker in virtual time, with one topic of one partition and one fault.
///
/// States: *calm*, until a request reaches the fault's site; *faulty*, for one response or for
/// `lastingMilliseconds`; *calm* again. `ModelLog` has the data, and writes the responses.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ModelBroker: @unchecked Sendable {
    struct Plan: CustomStringConvertible {
        let site: Site
        let fault: Fault
        let isLasting: Bool

        var description: String { "\(site) gets \(fault) \(isLasting ? "for ever" : "once")" }
    }

    static let endpoint = Endpoint(host: "broker", port: 9092)
    /// "For ever": beyond every time limit in `Trial.settings`.
    static let lastingMilliseconds: Int64 = 20_000

    let log: ModelLog
    /// As `socket.request.max.bytes`.
    var requestLimit = Int.max
    /// The sites of all requests since `arm`.
    private(set) var sites: [Site] = []
    private(set) var hits = 0
    private(set) var firstHit: MonotonicTime?
    private let plan: Plan?
    private let agenda: Agenda
    private var isArmed = false
    private var connections: [any Connection] = []

    init(_ plan: Plan?, _ release: Release, on network: SimulatedNetwork, _ agenda: Agenda) throws {
        (self.plan, self.agenda) = (plan, agenda)
        log = ModelLog(release, agenda)
        _ = try network.listen(on: Self.endpoint, name: "model", options: ListenerOptions()) {
            [unowned self] connection in
            connections.append(connection)
            return Handler(self)
        }
    }

    /// Closes the connections, so that the fault can also strike while one is opened.
    func arm() {
        for connection in connections { connection.loop.execute { connection.close("a restart") } }
        isArmed = true
    }

    /// When a lasting fault ends.
    var faultEnd: MonotonicTime? {
        plan?.isLasting == true ? firstHit?.adding(milliseconds: Self.lastingMilliseconds) : nil
    }

    var isFaulty: Bool { faultEnd.map { agenda.now < $0 } ?? false }

    private func fault(for api: APIKey) -> Fault? {
        guard isArmed, let plan, plan.site.api == api,
            isFaulty || firstHit == nil && plan.site.isLater == log.hasMoved
        else { return nil }
        (firstHit, hits) = (firstHit ?? agenda.now, hits + 1)
        return plan.fault
    }

    /// Returns false if the connection is to stay silent from now on.
    private func serve(_ frame: Bytes, on connection: any Connection) throws -> Bool {
        var reader = ByteReader(frame)
        let header = try RequestHeader(from: &reader)
        let (api, isLater) = (header.apiKey, log.hasMoved)
        if api == .apiVersions, log.release.versions(of: api)?.contains(header.apiVersion) != true {
            let refusal = log.apiVersions(ErrorCode.unsupportedVersion.rawValue)
            connection.send(Self.frame(refusal, to: header))
            return true
        }
        guard frame.count <= requestLimit, let type = api.api?.request else { throw HangUp() }
        let request = try type.init(from: &reader, version: header.apiVersion)
        let fault = fault(for: api)
        var codes = ResponseCodes()
        if case .code(let code)? = fault, let plan { codes = .init((plan.site.level, code)) }
        log.holdsLastRecord = isFaulty
        var response: (any ResponseMessage)?
        // Kafka leaves the records out of a throttled fetch.
        if fault == .throttle, api == .fetch {
            response = FetchResponse()
        } else {
            response = try log.respond(to: request, version: header.apiVersion, codes)
        }
        for level in codes.levels where isArmed {
            let site = Site(api: api, level: level, isLater: isLater)
            if !sites.contains(site) { sites.append(site) }
        }
        switch fault {
        case .silence?: return false
        case .hangUp?: throw HangUp()
        case .empty?: response = api.api?.response.init()
        case .noBody?: response = nil
        case .throttle?: response?.throttleTimeMs = 1500
        case .code?, nil: break
        }
        let (bytes, loop) = (Self.frame(response, to: header), connection.loop)
        if exchange(&log.isIdle, with: false),
            !codes.isRefused || plan?.site.level == .acknowledgement
        {
            _ = loop.schedule(at: loop.now.adding(milliseconds: 700)) { connection.send(bytes) }
        } else {
            connection.send(bytes)
        }
        return true
    }

    private static func frame(_ response: (any ResponseMessage)?, to header: RequestHeader)
        -> [Payload]
    {
        let code = (response as? ApiVersionsResponse)?.errorCode
        let version = code == ErrorCode.unsupportedVersion.rawValue ? 0 : header.apiVersion
        var writer = ByteWriter()
        writer.write(0 as Int32)
        ResponseHeader(correlationId: header.correlationId).encode(
            into: &writer, apiKey: header.apiKey, apiVersion: version)
        response?.encode(into: &writer, version: version)
        writer.patch(Int32(writer.totalCount - 4), at: 0)
        return writer.finishPayloads()
    }

    struct HangUp: Error {}

    private final class Handler: ConnectionHandler {
        private unowned let broker: ModelBroker
        private var responds = true

        init(_ broker: ModelBroker) { self.broker = broker }

        func received(frame: Bytes, on connection: any Connection) {
            guard responds else { return }
            do { responds = try broker.serve(frame, on: connection) } catch {
                responds = false
                connection.close("\(error)")
            }
        }

        func closed(_ connection: any Connection, reason: String) {}
    }
}
