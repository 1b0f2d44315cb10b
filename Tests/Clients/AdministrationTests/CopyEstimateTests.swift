internal import ApusPrimitives
internal import Testing

@testable internal import ApusAdministration

@Suite("The time left for a drain") struct CopyEstimateTests {
    @Test("it follows the average rate, and starts again if the bytes grow")
    func estimate() {
        var estimate = CopyEstimate()
        let left = zip([1000, 1000, 800, 2000, 1500], 0...).map { bytes, second in
            estimate.milliseconds(
                for: bytes, at: MonotonicTime(nanoseconds: second * 1_000_000_000))
        }
        #expect(left == [nil, nil, 8000, nil, 3000])
    }
}
