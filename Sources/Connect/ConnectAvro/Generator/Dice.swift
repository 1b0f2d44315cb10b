internal import ApusConnectData

/// Random numbers that depend only on a seed, by the algorithm SplitMix64.
///
/// Bound: it throws after `mostThrows` numbers, which bounds the size of one record.
struct Dice {
    static let mostThrows = 2_000_000

    private(set) var seed: UInt64
    private var throwsLeft = mostThrows

    init(seed: UInt64) { self.seed = seed }

    mutating func spend(_ count: Int) throws(ConnectError) {
        guard count <= throwsLeft else {
            throw ConnectError(
                .failure,
                "a record of this schema is too large; lower the lengths in its arg.properties")
        }
        throwsLeft -= count
    }

    mutating func next() throws(ConnectError) -> UInt64 {
        try spend(1)
        seed &+= 0x9e37_79b9_7f4a_7c15
        let mixed = [(30, 0xbf58_476d_1ce4_e5b9), (27, 0x94d0_49bb_1331_11eb), (31, 1 as UInt64)]
        return mixed.reduce(seed) { word, round in (word ^ word >> round.0) &* round.1 }
    }

    mutating func integer(in range: ClosedRange<Int64>) throws(ConnectError) -> Int64 {
        let span = UInt64(bitPattern: range.upperBound &- range.lowerBound)
        let offset = span == .max ? try next() : try next().multipliedFullWidth(by: span + 1).high
        return range.lowerBound &+ Int64(bitPattern: offset)
    }

    /// - Precondition: the bound is positive.
    mutating func below(_ bound: Int) throws(ConnectError) -> Int {
        Int(try integer(in: 0...Int64(bound) - 1))
    }

    /// From 0 up to 1.
    mutating func fraction() throws(ConnectError) -> Double { Double(try next() >> 11) * 0x1p-53 }
}
