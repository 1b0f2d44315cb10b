import ApusClient
import ApusTestSupport
import ApusWireProtocol
import Foundation
import Testing

@Suite("The table of errors", .needsOptimiser) struct ErrorTableTests {
    private static var markdown: String {
        let lines = ErrorTable.rows.map { row in
            let apis = row.apis.isEmpty ? "any" : row.apis.map(\.name).joined(separator: ", ")
            let codes =
                switch row.codes {
                case .listed(let codes): codes.map { "`\($0.name)`" }.joined(separator: ", ")
                case .retriable: "retriable"
                case .others: "all others"
                }
            let cells = [apis, codes, words(for: row.reaction), row.difference ?? ""]
            return "| \(cells.joined(separator: " | ")) |\n".replacing("|  |", with: "| |")
        }
        return
            "| Request | Error | Reaction | Java's client, where it differs |\n|---|---|---|---|\n"
            + lines.joined()
    }

    /// Such as "find coordinator".
    private static func words(for reaction: Reaction) -> String {
        "\(reaction)".map { $0.isUppercase ? " \($0.lowercased())" : "\($0)" }.joined()
    }

    @Test("the manual shows its rows; REWRITE_PAGES=1 writes them") func page() throws {
        let file = repository.appendingPathComponent("docs/client/errors.md")
        let page = try String(contentsOf: file, encoding: .utf8)
        let prose = page[..<(try #require(page.firstRange(of: "| Request |"))).lowerBound]
        if ProcessInfo.processInfo.environment["REWRITE_PAGES"] != nil {
            try (prose + Self.markdown).write(to: file, atomically: true, encoding: .utf8)
        } else {
            #expect(page == prose + Self.markdown)
        }
        for reaction in Reaction.allCases {
            #expect(prose.contains("\n| \(Self.words(for: reaction)) |"))
        }
    }

    @Test("no row is hidden by an earlier one") func reachable() {
        for (number, row) in ErrorTable.rows.enumerated() {
            for api in row.apis {
                let decided = ErrorCode.allCases.filter {
                    ErrorTable.rowNumber(for: $0.rawValue, from: api) == number
                }
                #expect(!decided.isEmpty, "row \(number), \(api)")
                if case .listed(let codes) = row.codes { #expect(Set(codes) == Set(decided)) }
            }
        }
    }

    @Test("what Kafka calls retriable is retried, unless the row says why not") func retriable() {
        for api in APIKey.allCases {
            for code in ErrorCode.allCases where code.isRetriable {
                let row = ErrorTable.rows[ErrorTable.rowNumber(for: code.rawValue, from: api)]
                #expect(row.reaction.retries || row.difference != nil, "\(api), \(code)")
            }
        }
    }
}
