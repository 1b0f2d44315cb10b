import ApusPrimitives
import Foundation
import Testing

@testable import ApusEventsState

@Suite("A state's values as bytes")
struct CodingTests {
    private enum Shape: Codable, Hashable {
        case none
        case point(Int, Int)
        case named(name: String?)
    }
    private enum Colour: String, Codable { case red }
    private struct Empty: Codable, Hashable {}

    private struct Everything: Codable, Equatable {
        var numbers: [Int64] = [.min, -25, -24, -1, 0, 23, 24, 255, 256, 65_536, 1 << 32, .max]
        var unsigned = UInt64.max
        var small: Int8 = -128
        var floats: [Double] = [0.1, -0.0, .infinity]
        var float: Float = 0.1
        var flags = [true, false]
        var optionals: [Int?] = [1, nil]
        var absent: String?
        var text = "größe 🪑"
        var bytes: [UInt8] = [0, 200]
        var shapes: Set<Shape> = [.none, .point(1, -2), .named(name: nil), .named(name: "a")]
        var byNumber: [Int: String?] = [10: "ten", 9: nil, -1: ""]
        var byShape: [Shape: Set<String>] = [.none: ["a", "b"], .point(0, 0): []]
        var colour = Colour.red
        var empty = Empty()
        var range = 1..<5
        var date = Date(timeIntervalSince1970: 1.234_567)
        var id = UUID()
        var data = Data([1, 2, 255])
        var url = URL(string: "https://example.com/a?b")
        var decimal = Decimal(string: "3.40")
        var duration = Duration.milliseconds(-1500)
    }

    private func hex(_ value: some Encodable) throws -> String {
        try CBOR.encode(value).array.map { String(format: "%02x", $0) }.joined()
    }

    private func reason(_ type: (some Decodable).Type, reading value: some Encodable) -> String {
        do { return "decoded \(try CBOR.decode(type, from: try CBOR.encode(value)))" } catch {
            return CBOR.reason(of: error)
        }
    }

    @Test("ordinary types come back equal")
    func roundTrip() throws {
        let value = Everything()
        #expect(try CBOR.decode(Everything.self, from: try CBOR.encode(value)) == value)
    }

    @Test("the bytes are CBOR's")
    func standard() throws {
        #expect(try hex([0, 1000, -100, 1_000_000]) == "84001903e838631a000f4240")
        #expect(try hex(["b": [true, nil], "aa": []]) == "a2616282f5f662616180")
        #expect(try hex(1.5) == "fb3ff8000000000000")
        #expect(try hex([1, 2] as [UInt8]) == "420102")
    }

    @Test("equal sets and dictionaries have equal bytes, in whatever order they iterate")
    func canonical() throws {
        let shapes = (0..<200).map { Shape.point($0, -$0) }
        var roomy = Set<Shape>(minimumCapacity: 10_000)
        roomy.formUnion(shapes.reversed())
        try #require(Array(roomy) != Array(Set(shapes)))
        #expect(try hex(Optional(roomy)) == hex(Set(shapes)))
        let table = Dictionary(uniqueKeysWithValues: shapes.map { ($0, 1) })
        var roomyTable = table
        roomyTable.reserveCapacity(10_000)
        #expect(try hex(roomyTable) == hex(table))
        #expect(try hex(shapes) != hex(Array(shapes.reversed())))
    }

    @Test("a set in a wrapper is sorted too, Data is a string of bytes, and .some(nil) is refused")
    func oddTypes() throws {
        struct Wrapper: Encodable {
            let set: Set<Int>
            func encode(to encoder: any Encoder) throws { try set.encode(to: encoder) }
        }
        struct Patch: Codable { let email: String?? }
        #expect(try hex(Wrapper(set: Set(0..<100))) == hex(Array(0..<100)))
        #expect(try hex(Data([1, 200])) == "4201c8")
        #expect(throws: EncodingError.self) { try CBOR.encode(Patch(email: .some(nil))) }
        #expect(throws: EncodingError.self) { try CBOR.encode([Int??.some(nil)]) }
        #expect(try hex(Patch(email: nil)) == "a0" && hex([Int??.none]) == "81f6")
        #expect(try hex(["a": 246]) == "a1616118f6")
    }

    @Test("a field or a case that the type does not know is named, and never dropped")
    func strict() {
        struct Old: Codable { let seat: Int }
        struct New: Codable {
            let seat: Int
            let isVIP: Bool?
        }
        enum OldChange: Codable { case book(seat: Int) }
        enum NewChange: Codable {
            case book(seat: Int, isVIP: Bool)
            case cancel
        }
        #expect(reason(Old.self, reading: New(seat: 1, isVIP: nil)).hasPrefix("decoded"))
        #expect(
            reason([Old].self, reading: [New(seat: 1, isVIP: true)])
                == "at 0, the field or case \"isVIP\" is unknown")
        #expect(reason(OldChange.self, reading: NewChange.cancel).contains("\"cancel\" is unknown"))
        #expect(
            reason(OldChange.self, reading: NewChange.book(seat: 1, isVIP: true))
                == "at book, the field or case \"isVIP\" is unknown")
        struct Constant: Codable {
            private enum CodingKeys: CodingKey { case isVIP, seat }
            let isVIP = true
            let seat: Int
        }
        #expect(reason(Constant.self, reading: Constant(seat: 1)).hasPrefix("decoded"))
        #expect(reason(Old.self, reading: Empty()) == "the field \"seat\" is missing")
        #expect(reason(UInt8.self, reading: 256).contains("UInt8"))
        #expect(reason(UInt.self, reading: -1).contains("UInt"))
    }

    @Test("damaged bytes give a value or an error, and deep nesting an error")
    func damage() throws {
        let good = try CBOR.encode(Everything()).array
        var failures = 0
        for index in good.indices {
            #expect(throws: DecodingError.self) {
                try CBOR.decode(Everything.self, from: Bytes(Array(good[..<index])))
            }
            for byte: UInt8 in [0x00, 0x1b, 0x3b, 0x5b, 0x7f, 0x9b, 0xbb, 0xc0, 0xff] {
                var bad = good
                bad[index] = byte
                if (try? CBOR.decode([String: Int].self, from: Bytes(bad))) == nil { failures += 1 }
            }
        }
        #expect(failures == 9 * good.count)
        struct Tree: Codable { var children: [Tree] }
        let deep = (0..<200).reduce(Tree(children: [])) { tree, _ in Tree(children: [tree]) }
        #expect(throws: EncodingError.self) { try CBOR.encode(deep) }
        let level: [UInt8] = [0xa1, 0x68] + "children".utf8 + [0x81]
        let nested = Array(repeatElement(level, count: 1000).joined()) + [0x00]
        #expect(throws: DecodingError.self) { try CBOR.decode(Tree.self, from: Bytes(nested)) }
    }
}
