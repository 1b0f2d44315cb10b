import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusReplication
import ApusWireProtocol
import Testing

@Suite("Errors for a missing codec")
struct MissingCodecTests {
    private let missing = BatchError.compression(.library(.zstd, "install zstd"))
    private let damaged = BatchError.compression(.corrupt(.zstd, "no zstd frame"))

    @Test("a client is told that the codec is unsupported, and what to install")
    func refusal() {
        for refusal in [Refusal(missing), Refusal(LogError.invalidBatch(missing))] {
            #expect(refusal.code == .unsupportedCompressionType)
            #expect(refusal.message.hasSuffix("install zstd"))
        }
        #expect(Refusal(damaged).code == .invalidRecord)
    }

    @Test("a log that cannot be replayed is called damaged only if it is")
    func replay() {
        let sound = LogReadError.batch(missing, file: "0.log", at: .zero).description
        #expect(sound.hasPrefix("0.log cannot be read") && sound.hasSuffix("install zstd"))
        let broken = LogReadError.batch(damaged, file: "0.log", at: .zero).description
        #expect(broken.hasPrefix("0.log is damaged"))
    }
}
