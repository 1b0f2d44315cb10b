internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// Ports for nodes whose address has to be known before they start, or has to survive a restart.
package enum LoopbackPort {
    /// Below the ports that the system hands out by itself.
    private static let range: Range<UInt64> = 20_000..<32_000
    /// Ports are taken in turn, because that of a stopped node looks free.
    private static let turn = Atomic(PosixRandom().next())

    /// A port on which nobody listens now.
    package static func free() throws -> UInt16 {
        do throws(NetworkError) {
            let network = try EventLoopGroup(count: 1, world: .posix(log: MessageLog(handler: nil)))
            defer { network.shutdown(drainMilliseconds: 0) }
            for _ in 0..<100 {
                let number = turn.wrappingAdd(1, ordering: .relaxed).newValue
                let port = UInt16(range.lowerBound + number % UInt64(range.count))
                let endpoint = Endpoint(host: "127.0.0.1", port: port)
                let listener = try? network.bind(
                    to: endpoint, name: "probe", options: ListenerOptions())
                if listener != nil { return port }
            }
        } catch {
            throw NodeError(StartError(error))
        }
        throw NodeError(.cannotStart, "no loopback port is free")
    }
}
