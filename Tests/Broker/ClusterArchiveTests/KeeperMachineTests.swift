import ApusArchive
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClusterArchive

@Suite("The keeper's decisions")
struct KeeperMachineTests {
    private static let (own, other) = (UUID128(high: 1, low: 1), UUID128(high: 2, low: 2))

    /// A keeper that has begun a round. Its cluster has committed catalog 5, and was resumed at 3.
    private struct Keeper {
        var folder: ArchiveFolder? = ArchiveFolder(name: "folder", identity: own)
        private var machine = KeeperMachine(
            .init(catalog: 10_000, sweep: 60_000, deleteDelay: 100), random: PosixRandom())
        var now = MonotonicTime(nanoseconds: 0)

        init(_ state: ArchiveFolder.State = .active) {
            folder?.state = state
            folder?.catalogNumber = 5
            folder?.catalogToken = own
            folder?.firstCatalog = 3
            _ = self(.tick)
        }

        var problem: String? { machine.problem }

        func invariant(brokenBy effect: KeeperEffect) -> String? {
            machine.invariant(brokenBy: effect)?.description
        }

        mutating func callAsFunction(_ event: KeeperEvent) -> String {
            machine.step(event, folder, at: now).map(Self.text).joined(separator: ", ")
        }

        /// Catalog n was written at the time 100 n.
        mutating func list(_ numbers: [Int64], foreign: [Int64], at time: Int64?) -> String {
            _ = self(.identityRead(own))
            let names =
                numbers.map { CatalogName(number: $0, token: own) }
                + foreign.map { CatalogName(number: $0, token: other) }
            let listed = names.sorted().map {
                ListedCatalog($0, written: Timestamp(100 * $0.number))
            }
            let now =
                time.map { ClusterTime(soleClock: Timestamp($0)) } ?? .unconfirmed(Timestamp(.max))
            return self(.catalogsListed(listed, now: now))
        }

        private static func text(_ effect: KeeperEffect) -> String {
            switch effect {
            case .alter(let request):
                "\(FolderChange(rawValue: request.change) ?? .found) from \(request.knownCatalog)"
            case .draft: "draft"
            case .upload(let name): "upload \(name.number)"
            case .sweep(let base, let older): "sweep \(base.number) \(older.map(\.number))"
            case .log: "log"
            default: "\(effect)"
            }
        }
    }

    @Test("the invariant that an effect would break is named")
    func invariants() throws {
        let (active, halted) = (Keeper(), Keeper(.halted))
        let name = CatalogName(number: 5, token: Self.own)
        let repeated = try #require(active.folder).request(.commitCatalog, catalog: name)
        #expect(active.invariant(brokenBy: .upload(name)) == nil)
        #expect(active.invariant(brokenBy: .writeIdentity) == "the identity would be overwritten")
        #expect(
            active.invariant(brokenBy: .alter(repeated)) == "the catalog's number does not rise")
        #expect(
            halted.invariant(brokenBy: .upload(name))
                == "a catalog is written to a folder that is not active")
        #expect(
            halted.invariant(brokenBy: .sweep(base: name, older: []))
                == "a folder that is not active is swept")
    }

    @Test("a listing decides between a halt, a sweep and neither")
    func listings() {
        let cases: [(own: [Int64], foreign: [Int64], time: Int64?, effects: String)] = [
            ([4, 5], [], 499, "draft"), ([4, 5], [], 500, "draft, sweep 4 []"),
            ([2, 4, 5], [], 600, "draft, sweep 5 [2, 4]"), ([4, 5], [], nil, "draft"),
            // From before the resume, and one that a copy has written too.
            ([2, 5], [], 500, "draft"), ([3, 4, 5], [4], 500, "draft, sweep 3 []"),
            ([4, 5], [5], 900, "halt from 5"), ([4], [5], 900, "halt from 5"),
            ([5], [1005], 900, "halt from 5"),
        ]
        for one in cases {
            var keeper = Keeper()
            let effects = keeper.list(one.own, foreign: one.foreign, at: one.time)
            #expect(effects == one.effects, "\(one)")
        }
    }

    @Test(
        "a catalog is written after a change or if it is missing, and only once its name is committed"
    )
    func catalogs() {
        let cases: [(listed: Int64, isChanged: Bool, effects: [String])] = [
            (5, false, ["", ""]), (5, true, ["commitCatalog from 5", "upload 6"]),
            (4, false, ["commitCatalog from 5", "upload 6"]),
        ]
        for one in cases {
            var keeper = Keeper()
            _ = keeper.list([one.listed], foreign: [], at: nil)
            let effects = [keeper(.drafted(isChanged: one.isChanged)), keeper(.done)]
            #expect(effects == one.effects, "\(one)")
        }
    }

    @Test("an identity is written only into a new folder, and never over another")
    func identities() {
        let cases: [(ArchiveFolder.State, UUID128?, String)] = [
            (.founding, nil, "writeIdentity"), (.founding, Self.own, "found from 5"),
            (.founding, Self.other, "log, rename from 5"), (.active, nil, "log"),
            (.active, Self.other, "log"),
            (.halted, Self.own, ""), (.restoring, Self.own, ""),
        ]
        for (state, found, expected) in cases {
            var keeper = Keeper(state)
            let effects = keeper(.identityRead(found))
            #expect(effects == expected, "\(state)")
        }
    }

    @Test("failures are logged once and retried early, and a halt cancels what is under way")
    func interruptions() {
        var keeper = Keeper()
        var effects = [keeper(.failed("away")), keeper(.tick)]
        keeper.now = keeper.now.adding(milliseconds: 1000)
        effects += [keeper(.tick), keeper(.failed("still away"))]
        #expect(keeper.problem == "still away")
        keeper.folder?.state = .halted
        effects.append(keeper(.tick))
        keeper.folder?.state = .active
        effects.append(keeper(.tick))
        #expect(effects == ["log", "", "readIdentity", "", "cancel", "cancel, readIdentity"])
    }
}
