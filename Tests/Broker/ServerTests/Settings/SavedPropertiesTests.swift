import ApusPrimitives
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

@Suite("server.properties as Windows saves it") struct SavedPropertiesTests {
    private static let text = "\u{feff}# Broker of the shop\r\nbroker.rack=süd\r\n"

    @Test(
        "a byte-order mark and CRLF make no difference, and UTF-16 is refused",
        arguments: [
            Array(text.utf8), text.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] },
        ] as [[UInt8]])
    func saved(content: [UInt8]) throws {
        let files = PosixFileSystem()
        let path = "/tmp/apus-saved-\(PosixRandom().next()).properties"
        defer { try? files.remove(path) }
        try files.open(path, .replace).write(Bytes(content), at: 0)
        let result = DaemonCommandLine(.brokerd, files: files, hostName: "here").parse([path])
        if content.contains(0) {
            #expect("\(result)".contains("save it as UTF-8"))
            return
        }
        guard case .run(let configuration, let warnings) = result else {
            Issue.record("should run: \(result)")
            return
        }
        #expect(configuration.rack == "süd")
        #expect(warnings.isEmpty)
    }
}
