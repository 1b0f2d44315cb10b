import Foundation
import Testing

/// `String` treats equivalent Unicode forms as equal. Names from outside go through `ExactString`.
@Suite("Names from outside are not compared as strings")
struct NameTests {
    private let written = SourceTree.shipped.filter { !$0.isGenerated }

    /// Where the tables of groups, members, transactions, users and topics are.
    private static let folders = [
        "Cluster/AccessControl", "Cluster/Metadata", "Broker/GroupsAndTransactions",
        "Coordination/Controller/Machine",
        "Coordination/Raft/Machine", "Broker/Requests/Handlers", "Broker/Requests/Authorization",
        "Broker/Requests/Shards",
        "LogCore",
    ]

    private static func hasStringKey(_ line: String) -> Bool {
        ["[String:", "Set<String>", "SharedMap<String,"].contains { line.contains($0) }
            && (line.contains("var ") || line.contains("let "))
    }

    private static func comparesName(_ line: String) -> Bool {
        guard line.contains(" == ") || line.contains(" != ") else { return false }
        let field =
            #"\.(groupId|memberId|(groupI|i)nstanceId|transactionalId|clientId|rack(Id)?|protocolName|clusterI[Dd])"#
        let form = field + #" [=!]= (?!nil|")|[=!]= [\w$.?]*"# + field + #"(?![\w.?])"#
        return line.range(of: form, options: .regularExpression) != nil
    }

    @Test("the checks find what they look for")
    func checks() {
        #expect(Self.hasStringKey("var groups: [String: Group]"))
        #expect(!Self.hasStringKey("var groups: [ExactString: String]"))
        #expect(Self.comparesName("if leader == request.memberId {"))
        #expect(Self.comparesName("$0.groupId != group"))
        #expect(!Self.comparesName("leader?.exact == request.memberId.exact"))
        #expect(!Self.comparesName("request.instanceId == nil"))
    }

    @Test("a table has ExactString keys, unless the comment above says that they are ASCII")
    func tables() {
        #expect(Self.folders.filter { !SourceTree.exists("Sources/" + $0) } == [])
        for file in written
        where Self.folders.contains(where: { file.path.hasPrefix("Sources/\($0)/") }) {
            for (index, line) in file.code.enumerated() where Self.hasStringKey(line) {
                let isExplained = file.lines[max(0, index - 8)..<index].contains {
                    $0.contains("ASCII")
                }
                #expect(isExplained, "\(file.at(index, "use ExactString as the key"))")
            }
        }
    }

    @Test("ids are compared by their bytes")
    func comparisons() {
        // The simulator and the benchmarks make up their own names.
        for file in written where !["Simulation", "simulate", "Benchmarks"].contains(file.module) {
            for (index, line) in file.code.enumerated() where Self.comparesName(line) {
                Issue.record("\(file.at(index, "compare with .exact on both sides"))")
            }
        }
    }
}
