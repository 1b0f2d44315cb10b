import Foundation

/// Starts three programs, kills the leader, and shows that the store goes on and loses nothing.
final class Demonstration {
    struct Failure: Error, CustomStringConvertible { let description: String }

    private let directory = NSTemporaryDirectory() + "/key-value-\(UUID())"
    private let ports = freePorts(3)
    private var programs: [Int: Program] = [:]
    /// Where the last change was accepted.
    private var leader = 1
    private var version = "0"

    func run() throws {
        defer {
            for program in programs.values { program.endInput() }
            for program in programs.values { program.process.waitUntilExit() }
            try? FileManager.default.removeItem(atPath: directory)
        }
        for id in 1...3 { try start(id) }
        try change("set tea 3.40")
        try change("set coffee 2.80")
        try show("tea")

        print("-- the leader is killed --")
        let killed = leader
        programs.removeValue(forKey: killed)?.kill()
        try change("set tea 3.60")
        try show("tea")
        try show("coffee")
        try change("delete coffee")

        print("-- it starts again --")
        try start(killed)
        try show("tea")
        try show("coffee")
    }

    private func start(_ id: Int) throws {
        programs[id] = try Program(["\(id)", "\(directory)/\(id)"] + ports.map(String.init))
    }

    /// Sends a change to the leader, wherever that is.
    private func change(_ command: String) throws {
        try retrying(command) {
            if programs[leader] == nil { leader = programs.keys.min() ?? 1 }
            let reply = try programs[leader]?.ask(command) ?? []
            if reply.first == "ask", let other = Int(reply[1]) { leader = other }
            if reply.first == "version" { version = reply[1] }
            return reply.first == "version"
        }
        print(command)
    }

    /// Prints what each running program has for a key.
    private func show(_ key: String) throws {
        var values: [String] = []
        for program in programs.values {
            try retrying("get \(key)") {
                let reply = try program.ask("get \(key) \(version)")
                if reply != ["retry"] { values += reply.suffix(1) }
                return reply != ["retry"]
            }
        }
        print("\(key) on each program: \(values.joined(separator: " "))")
    }

    private func retrying(_ what: String, _ attempt: () throws -> Bool) throws {
        let end = ContinuousClock.now + .seconds(120)
        while try !attempt() {
            guard .now < end else { throw Failure(description: "\(what): no success in time") }
            Thread.sleep(forTimeInterval: 0.02)
        }
    }
}

/// A copy of this executable, which gets commands through a pipe.
private struct Program {
    let process = Process()
    private let input = Pipe()
    private let output = Pipe()

    init(_ arguments: [String]) throws {
        process.executableURL = Bundle.main.executableURL
        process.arguments = arguments
        process.standardInput = input
        process.standardOutput = output
        try process.run()
    }

    /// Returns the words of the reply.
    func ask(_ command: String) throws -> [String] {
        try input.fileHandleForWriting.write(contentsOf: Data("\(command)\n".utf8))
        var line = Data()
        while line.last != UInt8(ascii: "\n") {
            let more = output.fileHandleForReading.availableData
            if more.isEmpty { throw Demonstration.Failure(description: "a program has ended") }
            line += more
        }
        return String(decoding: line.dropLast(), as: UTF8.self).components(separatedBy: " ")
    }

    /// The program then stops cleanly.
    func endInput() { try? input.fileHandleForWriting.close() }

    func kill() {
        Foundation.kill(process.processIdentifier, SIGKILL)
        process.waitUntilExit()
    }
}

/// Loopback ports on which nobody listens, below those that the system hands out by itself.
private func freePorts(_ count: Int) -> [Int] {
    let free = (20_000..<32_000).shuffled().lazy.filter { port in
        let probe = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(probe) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        return withUnsafeBytes(of: address) { bytes in
            let address = bytes.assumingMemoryBound(to: sockaddr.self).baseAddress
            return bind(probe, address, socklen_t(bytes.count)) == 0
        }
    }
    var ports: [Int] = []
    for port in free {
        ports.append(port)
        if ports.count == count { break }
    }
    return ports
}
