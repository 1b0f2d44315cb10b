import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

/// Entities are written as in `user=a client-id`. A type without a name is the default.
@Suite("Client quotas")
struct QuotaTests {
    private typealias Entry = AlterClientQuotasRequest.EntryData

    private var world: Scenario
    private var ledger = QuotaLedger(memoryLimit: 10_000)
    private var quotas: ClientQuotas { world.image.clientQuotas }

    init() throws { world = try Scenario() }

    private func entry(
        _ entity: String, _ value: Double?, _ kind: QuotaKind = .producerByteRate
    ) -> Entry {
        var entry = Entry()
        entry.entity = entity.split(separator: " ").map { text in
            let words = text.split(separator: "=", omittingEmptySubsequences: false)
            var part = AlterClientQuotasRequest.EntityData()
            part.entityType = String(words[0])
            part.entityName = words.count > 1 ? String(words[1]) : nil
            return part
        }
        var operation = AlterClientQuotasRequest.OpData()
        (operation.key, operation.value) = (kind.rawValue, value ?? 0)
        operation.remove = value == nil
        entry.ops = [operation]
        return entry
    }

    @discardableResult
    private mutating func alter(_ entries: [Entry], validateOnly: Bool = false) -> [ErrorCode?] {
        var request = AlterClientQuotasRequest()
        (request.entries, request.validateOnly) = (entries, validateOnly)
        return world.commit(world.machine.alterClientQuotas(request)).entries.map {
            ErrorCode(rawValue: $0.errorCode)
        }
    }

    private func time(_ milliseconds: Int64) -> MonotonicTime {
        MonotonicTime(nanoseconds: milliseconds * 1_000_000)
    }

    private mutating func charge(
        _ amount: Int, _ kind: QuotaKind = .producerByteRate, user: String = "a",
        client: String = "c", at now: Int64 = 0
    ) -> Int32 {
        guard let quota = quotas.quota(kind, user: user, clientID: client) else { return 0 }
        return ledger.charge(amount, to: quota, at: time(now))
    }

    private static let levels = [
        "user=a client-id=c", "user=a client-id", "user=a", "user client-id=c", "user client-id",
        "user", "client-id=c", "client-id",
    ]

    /// Each level gets its number, from 1, as its quota.
    private mutating func setAllLevels() {
        alter(Self.levels.enumerated().map { entry($1, Double($0 + 1)) })
    }

    @Test("the most specific of eight levels applies")
    mutating func precedence() {
        setAllLevels()
        #expect(quotas.quota(.consumerByteRate, user: "a", clientID: "c") == nil)
        for (index, level) in Self.levels.enumerated() {
            let quota = quotas.quota(.producerByteRate, user: "a", clientID: "c")
            #expect(quota?.value == Double(index + 1))
            alter([entry(level, nil)])
        }
        #expect(quotas.isEmpty)
    }

    @Test("clients share a quota if they differ only in what its entity lacks", arguments: levels)
    mutating func sharing(level: String) {
        alter([entry(level, 1000)])
        #expect(charge(1750) == 1000)
        #expect(charge(0, user: "b") == (level.contains("user") ? 0 : 1000))
        #expect(charge(0, client: "d") == (level.contains("client-id") ? 0 : 1000))
    }

    @Test("an address has its own quota, however it was spelled, or the default")
    mutating func addresses() {
        alter([
            entry("ip=0::1", 5, .connectionCreationRate), entry("ip", 9, .connectionCreationRate),
        ])
        #expect(quotas.connectionRates == (9, ["::1": 5]))
    }

    @Test("a wrong entry is refused and changes nothing")
    mutating func refusals() {
        var twice = entry("user", 1)
        twice.ops += twice.ops
        var wrong = ["", "group=g", "user=", "user=a user=b", "ip"].map { entry($0, 1) }
        wrong += [0, -1, 1.5, 1e30, .nan, .infinity].map { entry("user", $0) }
        wrong += ["user", "ip user", "ip=host"].map { entry($0, 1, .connectionCreationRate) }
        wrong += [twice, entry("ip", 3e9, .connectionCreationRate)]
        for entry in wrong { #expect(alter([entry]) == [.invalidRequest], "\(entry)") }
        let same = [entry("user client-id", 1), entry("client-id user", 2)]
        #expect(alter(same) == [.invalidRequest, .invalidRequest])
        let many = Array(repeating: Entry(), count: ControllerMachine.recordLimit + 1)
        #expect(Set(alter(many)) == [.policyViolation])
        #expect(quotas.isEmpty)
    }

    @Test("validating, and setting what is set already, write no record")
    mutating func noRecords() {
        alter([entry("user", 1)])
        let logged = world.log.count
        #expect(alter([entry("user", 2)], validateOnly: true) == [.noError])
        #expect(alter([entry("user", 1), entry("user=b", nil)]) == [.noError, .noError])
        #expect(world.log.count == logged)
    }

    @Test("a snapshot has all quotas, also those of a later release")
    mutating func snapshot() throws {
        setAllLevels()
        var unknown = ClientQuotaRecord()
        unknown.key = "later_rate"
        world.commit(Decision((), records: [.clientQuota(unknown)]))
        var records: [MetadataRecord] = []
        world.image.forEachRecord { if case .clientQuota = $0 { records.append($0) } }
        #expect(records.count == 9)
        let read = try MetadataImage(clusterID: "").applying(records, at: .zero, epoch: .none)
        #expect(read.clientQuotas == quotas)
    }

    @Test("filters find entities by name, as the default, or by type")
    mutating func describing() {
        setAllLevels()
        func ask(_ parts: [(String, Int8, String?)], strict: Bool = false)
            -> DescribeClientQuotasResponse
        {
            var request = DescribeClientQuotasRequest()
            request.strict = strict
            request.components = parts.map { part in
                var component = DescribeClientQuotasRequest.ComponentData()
                (component.entityType, component.matchType, component.match) = part
                return component
            }
            return quotas.describe(request)
        }
        func levels(_ response: DescribeClientQuotasResponse) -> [Double]? {
            response.entries?.flatMap(\.values).map(\.value).sorted()
        }
        #expect(levels(ask([]))?.count == 8)
        #expect(levels(ask([("user", 0, "a")])) == [1, 2, 3])
        #expect(levels(ask([("user", 2, nil)], strict: true)) == [3, 6])
        #expect(levels(ask([("user", 1, nil), ("client-id", 2, nil)])) == [4, 5])
        #expect(ask([("group", 2, nil)]).errorCode == ErrorCode.unsupportedVersion.rawValue)
        let wrong: [[(String, Int8, String?)]] = [
            [("user", 0, nil)], [("user", 1, "a")], [("user", 3, nil)],
            [("user", 2, nil), ("ip", 2, nil)],
        ]
        for parts in wrong { #expect(ask(parts).errorCode == ErrorCode.invalidRequest.rawValue) }
    }

    @Test(
        "a producer that waits as told stays within 10 % of its quota", arguments: [999, 200_000])
    mutating func steady(size: Int) {
        alter([entry("user", 1_000_000)])
        var (now, sent) = (Int64(0), 0)
        while now < 10_000, sent < 20_000_000 {
            now += Int64(charge(size, at: now))
            sent += size
        }
        #expect((10_000_000...11_000_000).contains(sent))
    }

    @Test("a debt is paid at the new rate when the quota is raised")
    mutating func raised() {
        alter([entry("user", 1)])
        #expect(charge(1_000_000_000) == .max)
        alter([entry("user", 1e9)])
        #expect(charge(0) == 250)
    }

    @Test("request time is a percentage of one thread")
    mutating func requestTime() {
        alter([entry("user", 12.5, .requestPercentage)])
        #expect(charge(250_000_000, .requestPercentage) == 1000)
    }

    @Test("mutations of any size are admitted until there is a debt; refusals cost nothing")
    mutating func mutations() throws {
        alter([entry("user", 5, .controllerMutationRate)])
        let quota = try #require(quotas.quota(.controllerMutationRate, user: "a", clientID: ""))
        let answers = [0, 0, 4000, 5000].map { ledger.admit(80, to: quota, at: time($0)) }
        #expect(answers == [nil, 5000, 1000, nil])
    }

    @Test("a bookmark never leads to another client's bucket")
    mutating func bookmarks() throws {
        alter([entry("client-id", 1000)])
        let quota = try #require(quotas.quota(.producerByteRate, user: "a", clientID: "mine"))
        let bookmark = QuotaLedger.Bookmark()
        var delays = [ledger.charge(1750, to: quota, bookmark, at: time(0))]
        delays.append(ledger.charge(1000, to: quota, bookmark, at: time(0)))
        // The bucket is evicted, and one with a long debt takes its place.
        delays.append(charge(100_750, client: "other", at: 100_000))
        #expect(ledger.count == 1)
        delays.append(ledger.charge(1750, to: quota, bookmark, at: time(100_000)))
        delays.append(charge(0, client: "mine", at: 100_000))
        #expect(delays == [1000, 2000, 100_000, 1000, 1000])
    }

    @Test("invented client ids neither grow the ledger nor clear a debt, and are evicted when idle")
    mutating func inventedIDs() {
        alter([entry("client-id", 1000), entry("client-id=known", 1000)])
        #expect(charge(1_000_750) == 1_000_000)
        let delays = (0..<500).map { charge(100, client: "c\($0)") }
        #expect(delays[0] == 0 && delays[499] > 40_000)
        #expect(ledger.count < 30)
        #expect(charge(100, client: "known") == 0)
        for _ in 0..<30 { #expect(charge(0, at: 100_000) == 900_000) }
        #expect(ledger.count == 1)
        #expect(charge(1750, client: "x", at: 100_000) == 1000)
        #expect(charge(0, client: "y", at: 100_000) == 0)
    }
}
