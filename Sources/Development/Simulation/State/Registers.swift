internal import ApusEventsState

/// What both versions of the simulated program can do.
enum RegisterChange: Codable, Sendable {
    /// Returns the value that it has found. With `expected` it is a compare-and-set.
    case set(register: Int, value: Int64, expected: Int64?)
    /// Returns the fencing number of the last stamp.
    case stamp(number: Int64)
}

/// A version of the state of a `StateSeed`.
protocol RegisterState: ReplicatedState where Output == Int64 {
    init()
    var registers: Registers { get }
    static func command(_ change: RegisterChange) -> Command
    /// A command that the first version cannot decode.
    static var novelty: Command? { get }
}

/// The first version.
struct Registers: RegisterState {
    var values: [Int: Int64] = [:]
    /// Its order differs between processes, and must not show in a digest.
    var written: Set<Int64> = []
    var lastStamp: Int64 = 0

    var registers: Registers { self }
    static func command(_ change: RegisterChange) -> RegisterChange { change }
    static var novelty: RegisterChange? { nil }

    mutating func apply(_ change: RegisterChange) -> Int64 {
        switch change {
        case .set(let register, let value, let expected):
            let found = values[register] ?? 0
            if expected ?? found == found { values[register] = value }
            written.insert(value % 64)
            return found
        case .stamp(let number): return exchange(&lastStamp, with: number)
        }
    }
}

/// The second version has a further field, so its snapshots differ from the first one's, and a further command.
struct CountingRegisters: RegisterState {
    enum Command: Codable {
        case set(register: Int, value: Int64, expected: Int64?)
        case stamp(number: Int64)
        case count
    }

    private enum Key: CodingKey { case count }

    var registers = Registers()
    var count: Int64 = 0

    init() {}

    init(from decoder: any Decoder) throws {
        registers = try Registers(from: decoder)
        count =
            try decoder.container(keyedBy: Key.self).decodeIfPresent(Int64.self, forKey: .count)
            ?? 0
    }

    func encode(to encoder: any Encoder) throws {
        try registers.encode(to: encoder)
        var container = encoder.container(keyedBy: Key.self)
        try container.encode(count, forKey: .count)
    }

    static var novelty: Command? { .count }

    static func command(_ change: RegisterChange) -> Command {
        switch change {
        case .set(let register, let value, let expected):
            .set(register: register, value: value, expected: expected)
        case .stamp(let number): .stamp(number: number)
        }
    }

    mutating func apply(_ command: Command) -> Int64 {
        switch command {
        case .set(let register, let value, let expected):
            return registers.apply(.set(register: register, value: value, expected: expected))
        case .stamp(let number): return registers.apply(.stamp(number: number))
        case .count:
            count += 1
            return count
        }
    }
}
