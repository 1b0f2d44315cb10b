internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas
internal import Foundation
internal import Testing

/// - Parameter imports: each may refer to those before it.
func parse(
    _ type: SchemaType, _ text: String, imports: KeyValuePairs<String, String> = [:]
) throws(SchemaError) -> ParsedSchema {
    var (budget, parsed) = (SchemaBudget(), [ParsedSchema]())
    var source = SchemaSource(type: type, text: "")
    for (name, imported) in imports {
        source.text = imported
        parsed.append(try ParsedSchema(source, imports: parsed, budget: &budget))
        source.references.append(SchemaReference(name: name, subject: name, version: 1))
    }
    source.text = text
    return try ParsedSchema(source, imports: parsed, budget: &budget)
}

/// The error as text, or "" if there is none.
func refusal(_ body: () throws -> Any) -> String {
    do {
        _ = try body()
        return ""
    } catch {
        return "\(error)"
    }
}

/// The rows of a table with " | " between its columns.
func rows(_ table: String) -> [[String]] {
    table.split(separator: "\n").map {
        $0.components(separatedBy: "|").map { $0.trimmingCharacters(in: .whitespaces) }
    }
}

/// Expects `found` to contain `wanted`, and to be empty if that is.
func check(
    _ found: String, has wanted: String, for input: Any,
    sourceLocation: SourceLocation = #_sourceLocation
) {
    let fits = wanted.isEmpty ? found.isEmpty : found.contains(wanted)
    #expect(
        fits, "\(input): found '\(found)', expected '\(wanted)'", sourceLocation: sourceLocation)
}

/// What `body` returns on a thread with the least stack that `SchemaLimits` counts on.
func onSmallStack(_ body: @escaping @Sendable () throws -> String) async -> String {
    await withCheckedContinuation { continuation in
        let thread = Thread {
            do { continuation.resume(returning: try body()) } catch {
                continuation.resume(returning: "\(error)")
            }
        }
        thread.stackSize = 512 << 10
        thread.start()
    }
}

func nested(_ count: Int, _ opening: String, _ core: String, _ closing: String) -> String {
    String(repeating: opening, count: count) + core + String(repeating: closing, count: count)
}

extension ParsedSchema {
    func bytes(of json: String, message: [Int32] = [0], limits: SchemaLimits = SchemaLimits())
        throws -> [UInt8]
    {
        var budget = SchemaBudget(limits)
        let value = try JSONValue(parsing: json, limits: JSONLimits(depth: 110))
        return try encode(value, options: DataOptions(message: message), budget: &budget)
    }

    func json(of bytes: [UInt8], message: [Int32] = [0], limits: SchemaLimits = SchemaLimits())
        throws -> String
    {
        var budget = SchemaBudget(limits)
        let json = try decode(Bytes(bytes), options: DataOptions(message: message), budget: &budget)
        return String(decoding: json, as: UTF8.self)
    }

    /// "RULE path" of each problem.
    func verdict(reading writer: ParsedSchema, isLenient: Bool = false) throws -> String {
        var budget = SchemaBudget()
        return try problems(
            reading: writer, options: CompatibilityOptions(isLenient: isLenient), budget: &budget
        )
        .map { "\($0.rule) \($0.path)" }.joined(separator: ", ")
    }
}

/// The same numbers for the same seed.
struct Dice: RandomNumberGenerator {
    var seed: UInt64

    mutating func next() -> UInt64 {
        seed &+= 0x9e37_79b9_7f4a_7c15
        let mixed = (seed ^ seed >> 30) &* 0xbf58_476d_1ce4_e5b9
        return mixed ^ mixed >> 27
    }

    mutating func below(_ count: Int) -> Int { Int.random(in: 0..<count, using: &self) }
    mutating func one<Element>(of elements: [Element]) -> Element {
        elements[below(elements.count)]
    }

    /// With one or two pieces dropped, repeated, or replaced.
    mutating func damaged<Piece>(_ whole: [Piece], or other: (inout Dice) -> Piece) -> [Piece] {
        var pieces = whole
        for _ in 0...below(2) where !pieces.isEmpty {
            let place = below(pieces.count)
            switch below(4) {
            case 0: pieces.remove(at: place)
            case 1: pieces.insert(one(of: whole), at: place)
            case 2: pieces[place] = one(of: whole)
            default: pieces[place] = other(&self)
            }
        }
        return pieces
    }

    mutating func damaged(_ bytes: [UInt8]) -> [UInt8] { damaged(bytes) { UInt8($0.below(256)) } }
}
