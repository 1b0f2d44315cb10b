import Testing

@testable import ApusEvents

@Suite("Dividing times") struct TimeDivisorTests {
    @Test(
        "a quotient is exact on both sides of a multiple",
        arguments: [1, 3, 49, 60_000, (1 << 45) + 1])
    func exact(length: Int64) {
        let divisor = TimeDivisor(length)
        let multiples = (0...61).map { (Int64(1) << $0) / length * length }
        let times = multiples.flatMap { [$0 - 1, $0, $0 + 1] }
        #expect(times.map(divisor.quotient) == times.map { $0 / length })
    }
}
