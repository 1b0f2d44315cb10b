import ApusPrimitives
import Testing

@Suite("Percent-encoding") struct PercentEncodingTests {
    @Test("escapes become bytes once, and a plus stays")
    func escapes() {
        #expect(PercentEncoding.decoded("a+%2f%2F%2541".utf8) == Array("a+//%41".utf8))
        #expect(PercentEncoding.decoded("%ff%00".utf8) == [0xff, 0])
    }

    @Test(
        "the caller decides about a malformed escape", arguments: ["%", "a%4", "%+4", "%4g", "%é"])
    func malformed(text: String) {
        #expect(PercentEncoding.decoded(text.utf8) == nil)
        #expect(PercentEncoding.decoded(text.utf8) { _ in UInt8(ascii: "%") } == Array(text.utf8))
    }
}
