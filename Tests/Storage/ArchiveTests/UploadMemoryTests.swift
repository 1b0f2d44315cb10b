import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@Suite("Uploads keep within their memory")
struct UploadMemoryTests {
    @Test("pieces shrink until two fit, and a commit still takes a whole backlog")
    func smallerPieces() throws {
        let leader = try Leader(sizes: ArchiveSizes(pieceBytes: 8000, rangeBytes: 1024))
        let (objects, files) = (leader.scene.objects, leader.scene.world.files)
        try leader.append(100)
        let uploads = ArchiveUploads(leader.reader, memoryBytes: 1200)
        let proposals = Locked<[ArchiveHead]>([])
        let uploaders = (0..<3).map { _ in
            ArchiveUploader(leader.log, keys: Leader.keys, uploads) { report in
                if case .proposal(let head, _) = report { proposals.withLock { $0.append(head) } }
            }
        }
        objects.hold()
        for uploader in uploaders {
            uploader.poll(leader.head, upTo: Offset(100), intervalMilliseconds: 0)
        }
        #expect(objects.takeCalls().count == 2)
        objects.release()
        #expect(proposals.withLock { $0.map(\.end) } == [Offset(100), Offset(100), Offset(100)])
        // Besides its batches, a piece has its index and two more sections.
        for key in try objects.keys() where key.hasSuffix(".piece") {
            #expect(try #require(try files.attributes("/bucket/" + key)).size < 600 + 200)
        }
        leader.head = try #require(proposals.withLock { $0.first })
        #expect(try leader.offsets() == Array(0..<100))
    }
}
