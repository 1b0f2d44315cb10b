import ApusArchive
import ApusObjectStorage
import ApusPrimitives
import ApusTestDoubles
import Testing

@Suite("Object stores and their URLs")
struct ObjectStorageTests {
    @Test(
        "a URL is read, or refused without being quoted",
        arguments: [
            ("s3://bucket", "s3://bucket"),
            ("S3://b.c//a/b%20c/?region=eu-west-1", "s3://b.c/a/b c"),
            ("https://Host:443/b/p", "https://host/b/p"),
            ("http://[::1]:9000/b", "http://[::1]:9000/b"),
            ("file:///var//a b/", "file:///var/a b"), ("file://here", "file://here"),
            ("SECRET", "must begin"), ("gs://SECRET", "must begin"), ("file:///", "no directory"),
            ("s3://", "no bucket"), ("s3:///SECRET", "no bucket"), ("http://SECRET", "no bucket"),
            ("https://key:SEC/RET@host/b", "credentials"), ("http://host:SECRET/b", "port"),
            ("http://host:65536/b", "port"), ("s3://b?secret=SECRET", "only the parameters"),
            ("s3://b/%2e%2e/SECRET", "prefix"), ("s3://b/%f", "%25"), ("s3://b/%ff", "UTF-8"),
            ("s3://b/\n", "control"), ("s3://b c", "name"),
        ])
    func urls(text: String, expected: String) {
        do {
            #expect(try ObjectStoreURL(text).description == expected)
        } catch {
            #expect("\(error)".contains(expected) && !"\(error)".contains("SECRET"))
        }
    }

    @Test("a directory stores, lists in pages and deletes")
    func directory() throws {
        let scene = Scene()
        let store = scene.objects
        let keys = (0..<30).map { "a/\($0 % 4)/\($0)" } + ["a-b", "a/1-x", "b"]
        for key in keys { try finished { store.put(key, ObjectData(Array(key.utf8)), then: $0) } }
        #expect(try store.keys().sorted() == keys.sorted())
        #expect(try store.keys("a/1").sorted() == keys.filter { $0.hasPrefix("a/1") }.sorted())
        let top = try finished { store.list(prefix: "", isShallow: true, after: nil, then: $0) }
        #expect(top.folders == ["a/"] && top.entries.map(\.key) == ["a-b", "b"])

        for (range, text) in [(0..<99, "a-b"), (1..<2, "-"), (5..<9, "")] {
            #expect(
                try finished { store.get("a-b", range: range, then: $0) }.array == Array(text.utf8))
        }
        #expect(
            failure { _ = try finished { store.get("c", range: 0..<1, then: $0) } }.contains(
                "no object c"))
        for key in ["../x", "/x", "a//x", "", "a/../\u{301}x"] {
            #expect(
                failure { try finished { store.put(key, ObjectData([]), then: $0) } }.contains(
                    "valid key"))
        }
        #expect(try finished { store.delete(prefix: "a/", where: { _ in true }, then: $0) } == 31)
        try finished { store.delete("gone", then: $0) }
        #expect(try scene.world.files.list("/bucket") == ["a-b", "b"])
    }

    @Test("an upload that does not fit or is interrupted leaves no object")
    func partial() throws {
        let scene = Scene()
        let files = MemoryFileSystem(capacity: 10, clock: scene.clock)
        let world = World(
            clock: scene.clock, random: PosixRandom(), files: files,
            background: scene.world.background,
            log: scene.world.log)
        let store = FaultyObjectStore("/b", world)
        let data = ObjectData(chunks: [Bytes("12345678"), Bytes("12345678")])
        #expect(
            failure { try finished { store.put("k", data, then: $0) } }.contains("cannot write k"))
        #expect(try files.list("/b") == [])

        _ = try files.open("/b/left.apus-upload", .replace)
        #expect(try store.keys() == [] && files.list("/b").count == 1)
        scene.clock.advance(86_400_001)
        #expect(try store.keys() == [] && files.list("/b") == [])
    }

    @Test("only the keys that an archive writes are recognised")
    func keys() {
        let (keys, id) = (ArchiveKeys(folder: "f"), UUID128(high: .max, low: 5))
        let name = ObjectName(version: 12, token: id, kind: .page)
        let key = keys.key(archive: id, partition: PartitionIndex(3), name)
        #expect(keys.object(ofKey: key)?.name == name)
        for other in ["g" + key, key + ".tmp", "f/x/" + key.dropFirst(2), keys.identity, ""] {
            #expect(keys.object(ofKey: other) == nil && keys.catalogName(ofKey: other) == nil)
        }
        let catalog = CatalogName(number: .max, token: id)
        #expect(keys.catalogName(ofKey: keys.catalog(catalog)) == catalog)
    }
}
