// swift-tools-version: 6.2
import PackageDescription

// The scripts change the package through five environment variables. A user needs none of them.
//
// - APUS_TESTS=A,B keeps only these test targets. SwiftPM builds all of them before it runs one test.
// - APUS_WITHOUT=A,B leaves out these targets and products, so that a build compiles only what it runs.
// - APUS_ONLY=A,B keeps only these targets and products. The caller supplies the modules that they import.
// - APUS_PORTABLE=1 gives a build for Linux the C code that macOS has. The Swift code is the same.
// - APUS_AS_ON_MACOS=1 gives the package that a Mac gets, for scripts/darwin.

/// One set of rules for every target: Swift 6, every unsafe use marked, no warning left standing. Warnings
/// stay warnings on macOS, where no check would have seen them first.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .strictMemorySafety(),
    .treatAllWarnings(as: .error, .when(platforms: [.linux])),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
]

/// The name of the target in a folder. SwiftPM refuses two targets of one name among all packages of
/// a program, so a library's name begins with "Apus": a program that embeds the log may have a target
/// `Server` or `Client` of its own. LogCore, the shipped programs and the tests keep their folders' names.
func targetName(_ folder: String) -> String {
    let name = String(folder.split(separator: "/").last!)
    if name == "simulate" { return "ApusSimulate" }
    if name == "wiregen" { return "ApusWiregen" }
    if name == "LogCore" || name.first!.isLowercase || name.hasSuffix("Tests") { return name }
    let isC = name.hasPrefix("C") && name.dropFirst().first!.isUppercase
    return isC ? "CApus" + name.dropFirst() : "Apus" + name
}

func named(_ folders: [String]) -> [Target.Dependency] {
    folders.map { .byName(name: targetName($0)) }
}

let cSettings: [CSetting] =
    Context.environment["APUS_PORTABLE"] == "1" ? [.define("APUS_PORTABLE")] : []

/// The libraries that a build for Linux links. On macOS they are loaded when they are first used.
let systemLibraries = ["CZstd": "zstd", "CLZ4": "lz4"]

func cModule(_ folder: String, _ imports: [String] = []) -> Target {
    .target(
        name: targetName(folder),
        dependencies: imports.map {
            .byName(
                name: targetName($0),
                condition: systemLibraries[$0] == nil ? nil : .when(platforms: [.linux]))
        }, path: "Sources/\(folder)", exclude: folder == "Base/CPlatform" ? ["README.md"] : [],
        cSettings: cSettings,
        linkerSettings: imports.compactMap { systemLibraries[$0] }.map {
            .linkedLibrary($0, .when(platforms: [.linux]))
        })
}

func systemLibrary(_ folder: String, package: String) -> Target {
    .systemLibrary(
        name: targetName(folder), path: "Sources/\(folder)", pkgConfig: package,
        providers: [.apt(["\(package)-dev"])])
}

func module(_ folder: String, _ imports: [String], exclude: [String] = []) -> Target {
    .target(
        name: targetName(folder), dependencies: named(imports), path: "Sources/\(folder)",
        exclude: ["README.md"] + exclude, swiftSettings: settings)
}

/// An executable for those who work on Apus.
func tool(_ folder: String, _ imports: [String]) -> Target {
    .executableTarget(
        name: targetName(folder), dependencies: named(imports), path: "Sources/\(folder)",
        exclude: ["README.md"], swiftSettings: settings)
}

/// An executable that ships. It is linked so that it runs on an older glibc too.
func program(_ folder: String, _ imports: [String]) -> Target {
    tool(folder, imports + ["COldGlibc"])
}

func testSupport(_ folder: String, _ imports: [String]) -> Target {
    .target(
        name: targetName(folder), dependencies: named(imports), path: "Tests/\(folder)",
        swiftSettings: settings)
}

func tests(_ folder: String, _ imports: [String], exclude: [String] = []) -> Target {
    .testTarget(
        name: targetName(folder), dependencies: named(imports + ["TestSupport"]),
        path: "Tests/\(folder)", exclude: exclude, swiftSettings: settings)
}

/// The module graph, lowest first: each folder below `Sources`, with all that it imports.
///
/// A module imports only modules that stand before it, and the modules of a group stand together.
/// `TidyTests` holds the sources to this list, and `scripts/picture` draws it.
let sources: [Target] = [
    cModule("Base/CPlatform"),
    cModule("Base/CSockets", ["CPlatform"]),
    cModule("Base/CChildren", ["CPlatform"]),
    cModule("Base/CTLS", ["CPlatform", "CSockets"]),
    cModule("Base/COldGlibc"),
    systemLibrary("Base/CZstd", package: "libzstd"),
    systemLibrary("Base/CLZ4", package: "liblz4"),
    cModule("Base/CCodecs", ["CLZ4", "CPlatform", "CZstd"]),
    cModule("Base/CAllocations"),
    module("Base/Primitives", ["CPlatform"]),
    module("Base/JSONText", ["Primitives"]),
    module("Base/Patterns", []),
    module("Base/Revisions", []),
    module("Base/Arguments", ["Primitives"]),
    module("Base/Codecs", ["Primitives"]),
    module("Base/JSON", ["Codecs"]),

    module("Storage/RecordFormat", ["CCodecs", "Primitives"]),
    module("Storage/LogEngine", ["Primitives", "RecordFormat"]),
    module("Storage/LogInspection", ["LogEngine", "Primitives", "RecordFormat"]),
    module("Storage/ObjectStorage", ["Primitives"]),
    module("Storage/Archive", ["LogEngine", "ObjectStorage", "Primitives", "RecordFormat"]),

    module(
        "LogCore",
        ["Archive", "Codecs", "LogEngine", "ObjectStorage", "Primitives", "RecordFormat"]),

    module("Network/WireProtocol", ["Primitives"], exclude: ["Definitions"]),
    module("Network/Networking", ["CPlatform", "CSockets", "CTLS", "Primitives"]),
    module("Network/HTTP", ["Networking", "Primitives"]),
    module("Network/Security", ["CTLS", "JSONText", "Primitives"]),
    module(
        "Network/S3", ["HTTP", "JSONText", "Networking", "ObjectStorage", "Primitives", "Security"]),
    module("Network/ZooKeeper", ["JSONText", "Networking", "Primitives"]),
    module("Network/Connections", ["Networking", "Primitives", "Security", "WireProtocol"]),

    module("Cluster/AccessControl", ["Primitives", "WireProtocol"]),
    module("Cluster/Metadata", ["AccessControl", "Primitives", "RecordFormat", "WireProtocol"]),
    module(
        "Cluster/Settings",
        ["HTTP", "Metadata", "Networking", "Primitives", "RecordFormat", "Security"]),
    module("Cluster/Healing", ["Metadata", "Primitives"]),
    module("Cluster/Balancing", ["Primitives"]),
    module("Cluster/Health", ["Primitives", "WireProtocol"]),
    module("Cluster/KeyPlacement", ["Primitives", "RecordFormat"]),

    module(
        "Coordination",
        [
            "Balancing", "Connections", "LogEngine", "Metadata", "Networking", "Primitives",
            "RecordFormat", "Security", "WireProtocol",
        ]),
    module(
        "Replication",
        [
            "Archive", "Connections", "Healing", "LogEngine", "Metadata", "Networking",
            "ObjectStorage", "Primitives", "RecordFormat", "Settings", "WireProtocol",
        ]),

    module("Broker/GroupsAndTransactions", ["Metadata", "Patterns", "Primitives", "WireProtocol"]),
    module(
        "Broker/Requests",
        [
            "Connections", "Coordination", "GroupsAndTransactions", "HTTP", "Healing", "LogEngine",
            "Metadata", "Networking", "Patterns", "Primitives", "RecordFormat", "Replication",
            "Security", "Settings", "WireProtocol",
        ]),
    module(
        "Broker/Metrics",
        [
            "Archive", "Coordination", "GroupsAndTransactions", "HTTP", "LogEngine", "Metadata",
            "Networking", "Primitives", "RecordFormat", "Replication", "Requests", "Settings",
            "WireProtocol",
        ]),
    cModule("Broker/CConsolePage"),
    module(
        "Broker/Console",
        [
            "CConsolePage", "HTTP", "Health", "JSONText", "KeyPlacement", "Networking",
            "Primitives", "RecordFormat", "Security", "WireProtocol",
        ], exclude: ["Page"]),
    module(
        "Broker/ClusterArchive",
        [
            "Archive", "Metadata", "Networking", "ObjectStorage", "Primitives", "RecordFormat",
            "Settings", "WireProtocol",
        ]),
    module(
        "Broker/Server",
        [
            "ClusterArchive", "Connections", "Console", "Coordination", "HTTP", "Healing",
            "LogCore", "LogEngine", "Metadata", "Metrics", "Networking", "ObjectStorage",
            "Primitives", "RecordFormat", "Replication", "Requests", "S3", "Security", "Settings",
            "WireProtocol", "ZooKeeper",
        ]),
    module(
        "Broker/Daemon",
        [
            "Arguments", "Coordination", "LogCore", "LogEngine", "Metadata", "Primitives",
            "RecordFormat", "Replication", "Requests", "Security", "Server", "Settings",
            "WireProtocol",
        ]),

    module(
        "Clients/Client",
        [
            "Codecs", "Connections", "HTTP", "Health", "Networking", "Primitives", "RecordFormat",
            "Security", "WireProtocol",
        ]),
    module(
        "Clients/Administration",
        [
            "Balancing", "Client", "Health", "JSONText", "Metadata", "Networking", "Primitives",
            "RecordFormat", "Security", "Settings", "WireProtocol",
        ]),
    module(
        "Clients/ClusterBackup",
        [
            "Arguments", "Client", "Metadata", "ObjectStorage", "Primitives", "RecordFormat", "S3",
            "WireProtocol",
        ]),

    module("Events/Events", ["Codecs", "JSONText", "LogCore", "Primitives", "RecordFormat"]),
    module(
        "Events/Catalogs", ["Codecs", "Events", "JSONText", "LogCore", "Primitives", "Revisions"]),
    module(
        "Events/EventsClient",
        ["Client", "Events", "LogCore", "Primitives", "RecordFormat", "WireProtocol"]),
    module(
        "Events/EventsNode",
        ["Client", "Events", "EventsClient", "Metrics", "Primitives", "Server"]),

    cModule("Query/CJSONMembers"),
    module("Query/SQL", ["CJSONMembers", "JSONText", "Primitives", "Revisions"]),
    module(
        "Query/EventsSQL",
        [
            "Catalogs", "Codecs", "Events", "JSONText", "LogCore", "Primitives", "RecordFormat",
            "Revisions", "SQL",
        ]),

    module("Registry/Schemas", ["JSONText", "Patterns", "Primitives"]),
    module(
        "Registry/SchemaClient",
        ["Client", "Codecs", "HTTP", "JSONText", "Networking", "Primitives", "Schemas", "Security"]),
    module("Registry/SchemaFoundation", ["JSONText", "Primitives", "SchemaClient", "Schemas"]),
    module(
        "Registry/SchemaSQL",
        ["EventsSQL", "JSONText", "Primitives", "SQL", "SchemaClient", "Schemas"]),

    cModule("Connect/CCipher", ["CPlatform"]),
    cModule("Connect/CPostgres", ["CPlatform"]),
    module("Connect/ConnectData", ["Events", "JSONText", "LogCore", "Patterns", "Primitives"]),
    module(
        "Connect/ConnectTransforms",
        ["ConnectData", "Events", "JSONText", "LogCore", "Patterns", "Primitives", "SQL"]),
    module("Connect/ConnectFiles", ["ConnectData", "Events", "JSONText", "Primitives"]),
    module(
        "Connect/ConnectAvro",
        [
            "ConnectData", "Events", "JSONText", "LogCore", "Patterns", "Primitives",
            "SchemaClient", "Schemas",
        ]),
    module(
        "Connect/ConnectPostgres",
        ["CPostgres", "ConnectData", "Events", "JSONText", "LogCore", "Primitives"]),
    module(
        "Connect/ConnectSinks",
        [
            "ConnectData", "Events", "HTTP", "JSONText", "LogCore", "Networking", "ObjectStorage",
            "Primitives", "RecordFormat", "S3", "SQL",
        ]),
    module(
        "Connect/Connectors",
        [
            "CCipher", "Catalogs", "Codecs", "ConnectAvro", "ConnectData", "ConnectFiles",
            "ConnectPostgres", "ConnectSinks", "ConnectTransforms", "Events", "JSONText", "LogCore",
            "Primitives", "Revisions", "Security",
        ]),
    module(
        "Connect/ConnectSQL",
        [
            "Client", "ConnectData", "Connectors", "EventsSQL", "HTTP", "JSONText", "Networking",
            "Primitives", "SQL", "Security",
        ]),

    module(
        "Gateway",
        [
            "AccessControl", "Arguments", "Catalogs", "Client", "ConnectData", "ConnectSQL",
            "Connectors",
            "Events", "EventsClient", "EventsSQL", "HTTP",
            "JSONText", "LogCore", "Networking", "Primitives", "RecordFormat", "SQL",
            "SchemaClient", "SchemaSQL", "Schemas", "Security", "WireProtocol",
        ]),

    program("brokerd", ["Daemon", "Primitives"]),
    program("controllerd", ["Daemon", "Primitives"]),
    program("gatewayd", ["Gateway", "Primitives"]),
    program(
        "apus",
        [
            "Administration", "Arguments", "Balancing", "CChildren", "CPlatform", "Catalogs",
            "Client", "ClusterBackup",
            "ConnectData", "ConnectSQL", "Connectors", "EventsClient", "HTTP",
            "EventsSQL", "Health", "KeyPlacement",
            "JSONText", "LogCore", "LogEngine", "LogInspection", "Metadata", "Networking",
            "ObjectStorage", "Patterns",
            "Primitives", "RecordFormat", "S3", "SQL", "SchemaClient", "SchemaSQL", "Schemas",
            "Security",
            "Settings",
            "WireProtocol", "ZooKeeper",
        ]),

    module(
        "Development/Simulation",
        [
            "Archive", "CAllocations", "Client", "ClusterArchive", "Codecs", "Coordination",
            "Daemon", "Events", "EventsClient", "Health", "LogCore", "LogEngine", "Metadata",
            "Networking", "ObjectStorage", "Primitives", "RecordFormat", "Server", "Settings",
            "WireProtocol",
        ]),
    tool(
        "Development/simulate",
        [
            "Archive", "Arguments", "Daemon", "Gateway", "HTTP", "JSONText", "LogCore", "LogEngine",
            "Metadata", "Networking", "ObjectStorage", "Primitives", "RecordFormat", "S3",
            "SQL", "Schemas", "Security", "Server", "Settings", "Simulation", "WireProtocol",
        ]),
    tool("Development/wiregen", ["Arguments"]),
]

/// The folders below `Tests`. Each may also import what lies below the modules that it names.
let testTargets: [Target] = [
    testSupport("Support/TestSupport", []),
    testSupport("Support/TestDoubles", ["ObjectStorage"]),
    testSupport("Support/LogShapes", ["LogCore", "TestDoubles"]),
    testSupport("Support/BrokerHarness", ["Client", "Server", "TestSupport"]),
    testSupport("Support/ConnectHarness", ["Connectors", "TestSupport"]),

    tests("Base/PrimitivesTests", ["Primitives"]),
    tests("Base/ArgumentsTests", ["Arguments"]),
    tests("Base/JSONTextTests", ["JSONText"]),
    tests("Storage/RecordFormatTests", ["JSONText", "RecordFormat"]),
    tests("Storage/ArchiveTests", ["LogShapes"]),
    tests("LogCoreTests", ["JSON", "LogInspection", "LogShapes"]),
    tests("Network/WireProtocolTests", ["WireProtocol", "wiregen"], exclude: ["Golden"]),
    tests("Network/NetworkingTests", ["CTLS", "HTTP"]),
    tests("Network/SecurityTests", ["Security"]),
    tests("Network/S3Tests", ["S3"]),
    tests("Network/ZooKeeperSimulationTests", ["Simulation"]),
    tests("Cluster/HealingTests", ["Healing"], exclude: ["Scenarios"]),
    tests("Cluster/BalancingTests", ["Balancing"]),
    tests(
        "CoordinationTests", ["CAllocations", "Coordination", "GroupsAndTransactions"],
        exclude: ["Quorum/Golden"]),
    tests("ReplicationTests", ["Replication"], exclude: ["Scenarios"]),
    tests("Broker/ConsoleTests", ["Console"]),
    tests("Broker/ClusterArchiveTests", ["BrokerHarness", "apus"]),
    tests("Broker/ServerTests", ["Daemon", "LogShapes", "apus"]),
    tests("Broker/TieringTests", ["Client", "Server"]),
    tests("Clients/ClientTests", ["BrokerHarness", "JSON", "LogShapes"]),
    tests("Clients/ClientErrorTests", ["Simulation"]),
    tests("Clients/AdministrationTests", ["Administration"]),
    tests("Clients/ClusterBackupTests", ["ClusterBackup"]),
    tests("Registry/SchemaLanguageTests", ["Schemas"]),
    tests("Registry/SchemasTests", ["Schemas"]),
    tests(
        "Registry/SchemaClientTests",
        ["BrokerHarness", "EventsClient", "Gateway", "SchemaFoundation", "apus"]),
    tests("Registry/GatewayHTTPTests", ["BrokerHarness", "Gateway"]),
    tests("Registry/GatewayTests", ["BrokerHarness", "Gateway"]),
    tests("Events/EventsTests", ["EventsNode", "EventsSQL", "LogShapes"]),
    tests("Query/SQLTests", ["EventsSQL"]),
    tests("Connect/ConnectorsTests", ["ConnectHarness", "EventsNode"]),
    tests("Connect/ConnectPluginTests", ["ConnectHarness"]),
    tests("ApusTests", ["BrokerHarness", "LogShapes", "apus"]),
    tests(
        "Development/SimulationTests", ["LogInspection", "Simulation"],
        exclude: ["Quorum/Scenarios"]),
    tests("Development/TidyTests", []),
]

/// Programs outside `Sources`.
let others: [Target] = [
    .target(
        name: "ApusBenchmarkSuite",
        dependencies: named(["Arguments", "CEpoll", "CTLS", "Daemon", "EventsClient"]),
        path: "Benchmarks",
        exclude: [
            "CEpoll", "Main", "README.md", "RESULTS.md", "KAFKA.md", "METHOD.md",
            "StreamsJobs.java", "quix_count.py",
        ], swiftSettings: settings),
    // No product may contain this target. Then a package that depends on Apus does not see it, and can
    // have its own `Benchmarks`. A product of that name would silently replace the user's program.
    .executableTarget(
        name: "Benchmarks", dependencies: ["ApusBenchmarkSuite"], path: "Benchmarks/Main",
        swiftSettings: settings),
    .systemLibrary(name: targetName("CEpoll"), path: "Benchmarks/CEpoll"),
    // What the interop suite runs as a user's program, so it sees only the public API.
    .executableTarget(
        name: "ApusClientWorker", dependencies: ["ApusClient"], path: "Tests/Support/ClientWorker",
        packageAccess: false, swiftSettings: settings),
    // An example of a package that would build the server again, for scripts/revenue-kills.
    .executableTarget(
        name: "ApusRevenue", dependencies: ["ApusEventsNode"],
        path: "Examples/Nodes/Sources/Revenue", packageAccess: false, swiftSettings: settings),
    // The tests of an example package. They run here because that package would build the server again.
    .testTarget(
        name: "ApusExampleTests", dependencies: ["ApusServer", "LogCore"],
        path: "Examples/Nodes/Tests/OrderTests", packageAccess: false, swiftSettings: settings),
]

let package = Package(
    name: "apus",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "LogCore", targets: ["LogCore"]),
        .library(name: "ApusClient", targets: ["ApusClient"]),
        .library(name: "ApusJSON", targets: ["ApusJSON"]),
        .library(name: "ApusS3", targets: ["ApusS3"]),
        .library(name: "ApusSchemaClient", targets: ["ApusSchemaClient"]),
        .library(name: "ApusSchemaFoundation", targets: ["ApusSchemaFoundation"]),
        .library(name: "ApusServer", targets: ["ApusServer", "LogCore"]),
        .library(name: "ApusEvents", targets: ["ApusEvents"]),
        .library(name: "ApusEventsClient", targets: ["ApusEventsClient"]),
        .library(name: "ApusEventsNode", targets: ["ApusEventsNode"]),
        .library(name: "ApusEventsSQL", targets: ["ApusEventsSQL"]),
        .library(name: "ApusSchemaSQL", targets: ["ApusSchemaSQL"]),
        .library(name: "ApusConnectors", targets: ["ApusConnectors"]),
        .executable(name: "brokerd", targets: ["brokerd"]),
        .executable(name: "controllerd", targets: ["controllerd"]),
        .executable(name: "gatewayd", targets: ["gatewayd"]),
        .executable(name: "apus", targets: ["apus"]),
        .executable(name: "wiregen", targets: ["ApusWiregen"]),
        .executable(name: "simulate", targets: ["ApusSimulate"]),
    ],
    targets: sources + testTargets + others
)

#if os(Linux)
let isOnLinux = Context.environment["APUS_AS_ON_MACOS"] == nil
#else
let isOnLinux = false
#endif

// The tests, the simulator and the benchmarks call Linux directly.
if !isOnLinux {
    package.targets.removeAll { target in
        let path = target.path ?? ""
        return !path.hasPrefix("Sources/") || path.hasPrefix("Sources/Development/")
            || path.hasSuffix("/CAllocations")
    }
    package.products.removeAll { ["wiregen", "simulate"].contains($0.name) }
}

if let names = Context.environment["APUS_WITHOUT"]?.split(separator: ",").map(String.init) {
    package.targets.removeAll { names.contains($0.name) }
    package.products.removeAll { names.contains($0.name) }
}

if let names = Context.environment["APUS_TESTS"]?.split(separator: ",").map(String.init) {
    package.targets.removeAll { $0.isTest && !names.contains($0.name) }
}

if let names = Context.environment["APUS_ONLY"]?.split(separator: ",").map(String.init) {
    package.products.removeAll { !names.contains($0.name) }
    package.targets.removeAll { !names.contains($0.name) }
    for target in package.targets {
        target.dependencies.removeAll {
            if case .byNameItem(let name, _) = $0 { !names.contains(name) } else { false }
        }
    }
}
