import ApusPrimitives
import Testing

@testable import ApusServer

@Suite("meta.properties, as people restore it") struct MetaPropertiesTests {
    private static let lines = "version=1\r\nnode.id=1\r\ncluster.id=shop\r\n"
    private let directory = NodeDirectory()
    private let files = PosixFileSystem()

    private func save(_ content: [UInt8], in name: String) throws -> String {
        let path = "\(directory.path)/\(name)"
        try files.createDirectory(path)
        try files.open("\(path)/meta.properties", .replace).write(Bytes(content), at: 0)
        return path
    }

    @Test(
        "a mark or a comment in Latin-1 makes no difference, and other bytes are noticed",
        arguments: [
            (Array("\u{feff}\(lines)".utf8), "shop"),
            ("\u{feff}\(lines)".utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }, nil),
            ([0x23, 0xfc, 0x0a] + lines.utf8, "shop"), (lines.utf8 + [0, 0], "shop"),
            (Array(lines.utf8.dropLast(3)) + [0xf0], nil),
        ] as [([UInt8], String?)])
    func encodings(content: [UInt8], clusterID: String?) throws {
        switch try MetaProperties.read(in: try save(content, in: "a"), files: files) {
        case .valid(let meta): #expect(meta.clusterID == clusterID)
        case .damaged: #expect(clusterID == nil)
        case let other: Issue.record("\(other)")
        }
    }

    @Test("two Unicode forms of an id are two clusters")
    func unicodeForms() throws {
        let paths = try ["\u{e9}", "e\u{301}"].enumerated().map { number, id in
            try save(Array("version=1\nnode.id=1\ncluster.id=\(id)\n".utf8), in: "\(number)")
        }
        let told = refusal {
            try MetaProperties.check(paths, node: BrokerID(1), world: .posix(log: CollectedLog()))
        }
        #expect(told.contains("belongs to cluster"))
    }
}
