import ApusTestSupport
import Testing

@testable import ApusSQL

@Suite("The reference of functions") struct FunctionReferenceTests {
    private func text(_ arity: ClosedRange<Int>) -> String {
        let (least, most) = (arity.lowerBound, arity.upperBound)
        return most == .max
            ? "\(least) or more" : least == most ? "\(least)" : "\(least) to \(most)"
    }

    /// A signature is a rule, so this asks it with one type after another, and shows the first call that it accepts.
    private func example(of function: Function) -> String {
        let count =
            function.arity.upperBound == .max
            ? max(function.arity.lowerBound, 2) : function.arity.upperBound
        let types: [SQLType] = [
            .string, .double, .bigint, .timestamp, .array(.string), .map(.string),
        ]
        for first in types {
            for other in [first] + types {
                let given = (0..<count).map { $0 == 0 ? first : other }
                guard let (parameters, result) = try? function.signature.resolve(given) else {
                    continue
                }
                let taken = given.indices.map { parameters.prefix($0 + 1).last ?? given[$0] }
                return "`(\(taken.map { "\($0)" }.joined(separator: ", ")))` gives `\(result)`"
            }
        }
        return ""
    }

    @Test("the manual has every function") func page() throws {
        // The others stand for forms with keywords, such as SUBSTRING … FROM.
        let named = Function.all.filter {
            $0.key.wholeMatch(of: /(?!CURRENT_|EXTRACT$)[A-Z][A-Z0-9_]*/) != nil
        }
        var lines = [
            "# SQL's functions", "",
            "This page is generated from the declarations in `Sources/Query/SQL`. [SQL](sql.md#functions) says what the functions compute, and has the forms",
            "that the parser rewrites, such as `EXTRACT`, `JSON_BUILD_OBJECT`, `TO_TIMESTAMP` with a pattern and `DATE_TRUNC` with a zone. The types are those of",
            "declared columns, and many functions take others too.",
            "", "## Functions of single values", "",
        ]
        lines += markdownTable(
            ["Function", "Arguments", "Types, for example", "A null argument"],
            named.sorted { $0.key < $1.key }.map {
                [
                    "`\($0)`", text($1.arity), example(of: $1),
                    $1.takesNulls ? "is passed on" : "gives null",
                ]
            })
        lines += ["", "## Aggregates", ""]
        lines += markdownTable(
            ["Aggregate", "Arguments"],
            Aggregate.allCases.filter { $0 != .statistic }.map {
                ["`\($0.rawValue)`", text($0.arity)]
            })
        let statistics =
            (Statistic.Measure.allCases.map(\.rawValue) + Statistic.Measure.synonyms.map(\.key))
            .filter { Aggregate(rawValue: $0) == nil }.sorted().map { "`\($0)`" }
        lines += ["", "Queries that end also have \(statistics.joined(separator: ", "))."]
        lines += ["", "## Window functions", ""]
        lines += markdownTable(
            ["Function", "Arguments"],
            WindowFunction.allCases.map { ["`\($0.rawValue)`", text($0.arity)] })
        try expectGenerated("docs/reference/sql-functions.md", lines)
    }
}
