import ApusJSONText
import ApusPrimitives
import ApusSchemas
import Foundation
import Testing

@Suite("Avro from hostile input") struct AvroLimitTests {
    /// Returns the description of what `body` returns or throws.
    private func onSmallStack(_ body: @escaping @Sendable () throws -> String) async -> String {
        await withCheckedContinuation { done in
            let thread = Thread {
                do { done.resume(returning: try body()) } catch {
                    done.resume(returning: "\(error)")
                }
            }
            thread.stackSize = 512 << 10
            thread.start()
        }
    }

    private static func nested(_ count: Int, _ open: String, _ core: String, _ close: String)
        -> String
    {
        String(repeating: open, count: count) + core + String(repeating: close, count: count)
    }

    @Test("one wide record takes about as long to parse as many narrow ones")
    func width() throws {
        func processorSeconds() -> Double {
            var time = timespec()
            // Safe: the call only writes to `time`.
            unsafe clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
        }
        let costs = try [100, 10_000].map { width in
            let fields = (0..<width).map { "{'name':'f\($0)','type':'int'}" }.joined(separator: ",")
            let source = Avro.source("{'type':'record','name':'R','fields':[\(fields)]}")
            var budget = SchemaBudget()
            let start = processorSeconds()
            for _ in 0..<10_000 / width { _ = try ParsedSchema(source, budget: &budget) }
            return processorSeconds() - start
        }
        #expect(costs[1] < 3 * costs[0])
    }

    @Test("schemas and data at the depth limit fit a small stack, and deeper ones are refused")
    func depth() async {
        let outcome = await onSmallStack {
            let arrays = try Avro.parse(Self.nested(100, "{'type':'array','items':", "'int'", "}"))
            let list = try Avro.parse(
                Avro.record("next ['null','R']"))
            var budget = SchemaBudget()
            for (schema, data) in [
                (arrays, Self.nested(100, "[", "1", "]")),
                (list, Self.nested(99, "{'next':", "null", "}")),
            ] {
                guard let avro = schema.format as? AvroSchema else { return "not Avro" }
                let bytes = try Avro.encode(data, schema)
                let plan = try AvroPlan(
                    reader: avro, writer: avro, options: CompatibilityOptions(), budget: &budget)
                guard
                    try avro.bytes(of: plan.read(Bytes(bytes), SchemaLimits()), SchemaLimits())
                        == bytes,
                    try Avro.encode(Avro.decode(bytes, schema), schema) == bytes,
                    try Avro.parse(schema.normalized).firstDifference(from: schema) == nil
                else { return "changed" }
            }
            return [
                Avro.failure {
                    try Avro.parse(Self.nested(101, "{'type':'array','items':", "'int'", "}"))
                },
                Avro.failure { try Avro.decode([UInt8](repeating: 2, count: 100) + [0], list) },
                Avro.failure {
                    try Avro.encode("{}", Avro.parse(Avro.record("a ['R'],'default':{}")))
                },
            ].filter { !$0.contains("100") }.joined()
        }
        #expect(outcome == "")
    }

    @Test("a chain of a thousand named types needs no deep stack")
    func chain() async {
        let outcome = await onSmallStack {
            func chain(_ first: String) throws -> ParsedSchema {
                let links = (1...1000).map { Avro.record("f 'T\($0 - 1)'", name: "T\($0)") }
                return try Avro.parse(
                    "[\(Avro.record("f '\(first)'", name: "T0")),\(links.joined(separator: ","))]")
            }
            var budget = SchemaBudget()
            let imports = [try chain("int"), try chain("long")]
            let ends = try imports.map {
                try ParsedSchema(Avro.source("'T1000'", ["all"]), imports: [$0], budget: &budget)
            }
            return try ends[0].problems(reading: ends[1], budget: &budget).map(\.path).joined()
        }
        #expect(outcome == "/..." + String(repeating: "/f", count: 20))
    }

    @Test("defaults that double at each level run out of steps")
    func doubling() throws {
        var text = Avro.record("a 'int','default':0", name: "T0")
        for level in 1..<30 {
            text = Avro.record(
                "a \(text),'default':{}", "b 'T\(level - 1)','default':{}", name: "T\(level)")
        }
        var limits = SchemaLimits()
        limits.steps = 20_000
        var budget = SchemaBudget(limits)
        let schema = try Avro.parse(text)
        let message = Avro.failure { try schema.encode([:], budget: &budget) }
        #expect(message.contains("20000 steps"))
    }

    @Test("damaged schemas and data are refused or handled consistently")
    func mutations() throws {
        let text = Avro.json(
            Avro.record(
                "a ['null','R','double','string',\(Avro.symbols("XY"))],'default':null",
                "b {'type':'map','values':{'type':'array','items':['int','long']}}",
                "c {'type':'fixed','name':'n.F','size':2,'logicalType':'decimal','precision':4,'scale':1}"
            ))
        let schema = try Avro.parse(text)
        let data = try Avro.encode(
            "{'a':{'a':'s','b':{},'c':1},'b':{'k':[1,{'long':2}]},'c':-2.5}", schema)
        var state: UInt64 = 58
        func below(_ limit: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % limit
        }
        func damaged(_ bytes: [UInt8]) -> [UInt8] {
            var bytes = bytes
            let place = below(bytes.count)
            switch below(3) {
            case 0: bytes[place] = bytes[below(bytes.count)]
            case 1: bytes[place] ^= 1 << below(8)
            default: bytes.remove(at: place)
            }
            return bytes
        }
        var (schemas, values) = (0, 0)
        for _ in 0..<400 {
            var budget = SchemaBudget()
            if let other = try? Avro.parse(
                String(decoding: damaged(Array(text.utf8)), as: UTF8.self))
            {
                schemas += 1
                #expect(try Avro.parse(other.printed).printed == other.printed)
                #expect(try other.problems(reading: other, budget: &budget).isEmpty)
                _ = try other.problems(following: schema, level: .full, budget: &budget)
            }
            if let json = try? Avro.decode(damaged(data), schema), !json.contains("'") {
                values += 1
                let again = try Avro.decode(Avro.encode(json, schema), schema)
                // As values, because damage may repeat a map's key.
                #expect(try JSONValue(parsing: again) == JSONValue(parsing: json))
            }
        }
        #expect(schemas > 20 && values > 20)
    }
}
