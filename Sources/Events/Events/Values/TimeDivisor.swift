/// Divides times by one length. A processor's division of 64 bits can take as long as the rest of a window's lookup.
struct TimeDivisor: Sendable {
    let length: Int64
    private let reciprocal: Double

    /// - Precondition: the length is positive.
    init(_ length: Int64) {
        self.length = length
        reciprocal = 1 / Double(length)
    }

    @inline(__always) func quotient(of time: Int64) -> Int64 {
        // In this range the guess is off by one at most.
        guard time >> 50 == 0 else { return time / length }
        let guess = Int64(Double(time) * reciprocal)
        let rest = time - guess * length
        return rest < 0 ? guess - 1 : rest >= length ? guess + 1 : guess
    }
}
