// swift-tools-version: 6.2
import PackageDescription

// The scripts change the package through five environment variables. A user needs none of them.
//
// - APUS_TESTS=A,B keeps only these test targets. SwiftPM builds all of them before it runs one test.
// - APUS_WITHOUT=A,B leaves out these targets and products, so that a build compiles only what it runs.
// - APUS_ONLY=A,B keeps only these targets and products. The caller supplies the modules that they import.
// - APUS_PORTABLE=1 gives a build for Linux the C code that macOS has. The Swift code is the same.
// - APUS_AS_ON_MACOS=1 gives the package that a Mac gets, for scripts/darwin.

/// One set of rules for every target: Swift 6, and every unsafe use marked. Warnings are errors only in CI, so that
/// a newer compiler cannot break a user's build.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .strictMemorySafety(),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
]

func named(_ names: [String]) -> [Target.Dependency] { names.map { .byName(name: $0) } }

let cSettings: [CSetting] =
    Context.environment["APUS_PORTABLE"] == "1" ? [.define("APUS_PORTABLE")] : []

/// The libraries that a build for Linux links. On macOS they are loaded when they are first used.
let systemLibraries = ["CApusZstd": "zstd", "CApusLZ4": "lz4"]

func cModule(_ name: String, _ folder: String, _ imports: [String] = []) -> Target {
    .target(
        name: name,
        dependencies: imports.map {
            .byName(
                name: $0,
                condition: systemLibraries[$0] == nil ? nil : .when(platforms: [.linux]))
        }, path: "Sources/\(folder)", exclude: folder == "Base/CPlatform" ? ["README.md"] : [],
        cSettings: cSettings,
        linkerSettings: imports.compactMap { systemLibraries[$0] }.map {
            .linkedLibrary($0, .when(platforms: [.linux]))
        })
}

func systemLibrary(_ name: String, _ folder: String, package: String) -> Target {
    .systemLibrary(
        name: name, path: "Sources/\(folder)", pkgConfig: package,
        providers: [.apt(["\(package)-dev"])])
}

func module(_ name: String, _ folder: String, _ imports: [String], exclude: [String] = []) -> Target
{
    .target(
        name: name, dependencies: named(imports), path: "Sources/\(folder)",
        exclude: ["README.md"] + exclude, swiftSettings: settings)
}

/// An executable for those who work on Apus.
func tool(_ name: String, _ folder: String, _ imports: [String]) -> Target {
    .executableTarget(
        name: name, dependencies: named(imports), path: "Sources/\(folder)",
        exclude: ["README.md"], swiftSettings: settings)
}

/// An executable that ships. It is linked so that it runs on an older glibc too.
func program(_ name: String, _ folder: String, _ imports: [String]) -> Target {
    tool(name, folder, imports + ["CApusOldGlibc"])
}

func testSupport(_ name: String, _ folder: String, _ imports: [String]) -> Target {
    .target(
        name: name, dependencies: named(imports), path: "Tests/\(folder)",
        swiftSettings: settings)
}

func tests(_ folder: String, _ imports: [String], exclude: [String] = []) -> Target {
    .testTarget(
        name: String(folder.split(separator: "/").last!),
        dependencies: named(imports + ["ApusTestSupport"]),
        path: "Tests/\(folder)", exclude: exclude, swiftSettings: settings)
}

/// The module graph, lowest first: each module's name, its folder below `Sources`, and all that it imports.
///
/// SwiftPM refuses two targets of one name among all packages of a program, so a library's name begins with "Apus".
/// A module imports only modules that stand before it, and the modules of a group stand together.
/// `TidyTests` holds the sources to this list, and `scripts/picture` draws it.
let sources: [Target] = [
    cModule("CApusPlatform", "Base/CPlatform"),
    cModule("CApusSockets", "Base/CSockets", ["CApusPlatform"]),
    cModule("CApusChildren", "Base/CChildren", ["CApusPlatform"]),
    cModule("CApusTLS", "Base/CTLS", ["CApusPlatform", "CApusSockets"]),
    cModule("CApusOldGlibc", "Base/COldGlibc"),
    systemLibrary("CApusZstd", "Base/CZstd", package: "libzstd"),
    systemLibrary("CApusLZ4", "Base/CLZ4", package: "liblz4"),
    cModule("CApusCodecs", "Base/CCodecs", ["CApusLZ4", "CApusPlatform", "CApusZstd"]),
    cModule("CApusAllocations", "Base/CAllocations"),
    module("ApusPrimitives", "Base/Primitives", ["CApusPlatform"]),
    module("ApusJSONText", "Base/JSONText", ["ApusPrimitives"]),
    module("ApusPatterns", "Base/Patterns", []),
    module("ApusTime", "Base/Time", ["ApusPrimitives"]),
    module("ApusRevisions", "Base/Revisions", []),
    module("ApusArguments", "Base/Arguments", ["ApusPrimitives"]),
    module("ApusCodecs", "Base/Codecs", ["ApusPrimitives"]),
    module("ApusJSON", "Base/JSON", ["ApusCodecs"]),

    module("ApusRecordFormat", "Storage/RecordFormat", ["ApusPrimitives", "CApusCodecs"]),
    module("ApusLogEngine", "Storage/LogEngine", ["ApusPrimitives", "ApusRecordFormat"]),
    module(
        "ApusLogInspection", "Storage/LogInspection",
        ["ApusLogEngine", "ApusPrimitives", "ApusRecordFormat"]),
    module("ApusObjectStorage", "Storage/ObjectStorage", ["ApusPrimitives"]),
    module(
        "ApusArchive", "Storage/Archive",
        ["ApusLogEngine", "ApusObjectStorage", "ApusPrimitives", "ApusRecordFormat"]),

    module(
        "LogCore", "LogCore",
        [
            "ApusArchive", "ApusCodecs", "ApusLogEngine", "ApusObjectStorage", "ApusPrimitives",
            "ApusRecordFormat",
        ]),

    module(
        "ApusWireProtocol", "Network/WireProtocol", ["ApusPrimitives"], exclude: ["Definitions"]),
    module(
        "ApusNetworking", "Network/Networking",
        ["ApusPrimitives", "CApusPlatform", "CApusSockets", "CApusTLS"]),
    module("ApusHTTP", "Network/HTTP", ["ApusNetworking", "ApusPrimitives"]),
    module("ApusSecurity", "Network/Security", ["ApusJSONText", "ApusPrimitives", "CApusTLS"]),
    module(
        "ApusS3", "Network/S3",
        [
            "ApusHTTP", "ApusJSONText", "ApusNetworking", "ApusObjectStorage", "ApusPrimitives",
            "ApusSecurity",
        ]),
    module(
        "ApusZooKeeper", "Network/ZooKeeper", ["ApusJSONText", "ApusNetworking", "ApusPrimitives"]),
    module(
        "ApusConnections", "Network/Connections",
        ["ApusNetworking", "ApusPrimitives", "ApusSecurity", "ApusWireProtocol"]),

    module("ApusAccessControl", "Cluster/AccessControl", ["ApusPrimitives", "ApusWireProtocol"]),
    module("ApusAudit", "Cluster/Audit", ["ApusJSONText", "ApusNetworking", "ApusPrimitives"]),
    module(
        "ApusMetadata", "Cluster/Metadata",
        ["ApusAccessControl", "ApusPrimitives", "ApusRecordFormat", "ApusWireProtocol"]),
    module(
        "ApusSettings", "Cluster/Settings",
        [
            "ApusHTTP", "ApusMetadata", "ApusNetworking", "ApusPrimitives", "ApusRecordFormat",
            "ApusSecurity",
        ]),
    module("ApusHealing", "Cluster/Healing", ["ApusMetadata", "ApusPrimitives"]),
    module("ApusBalancing", "Cluster/Balancing", ["ApusPrimitives"]),
    module("ApusHealth", "Cluster/Health", ["ApusPrimitives", "ApusWireProtocol"]),
    module("ApusKeyPlacement", "Cluster/KeyPlacement", ["ApusPrimitives", "ApusRecordFormat"]),

    module(
        "ApusCoordination", "Coordination",
        [
            "ApusBalancing", "ApusConnections", "ApusLogEngine", "ApusMetadata", "ApusNetworking",
            "ApusPrimitives", "ApusRecordFormat", "ApusSecurity", "ApusWireProtocol",
        ]),
    module(
        "ApusReplication", "Replication",
        [
            "ApusArchive", "ApusConnections", "ApusHealing", "ApusLogEngine", "ApusMetadata",
            "ApusNetworking", "ApusObjectStorage", "ApusPrimitives", "ApusRecordFormat",
            "ApusSettings", "ApusWireProtocol",
        ]),

    module(
        "ApusClient", "Clients/Client",
        [
            "ApusCodecs", "ApusConnections", "ApusHTTP", "ApusHealth", "ApusNetworking",
            "ApusPrimitives", "ApusRecordFormat", "ApusSecurity", "ApusWireProtocol",
        ]),
    module(
        "ApusAdministration", "Clients/Administration",
        [
            "ApusBalancing", "ApusClient", "ApusHealth", "ApusJSONText", "ApusMetadata",
            "ApusNetworking", "ApusPrimitives", "ApusRecordFormat", "ApusSecurity", "ApusSettings",
            "ApusWireProtocol",
        ]),
    module(
        "ApusClusterBackup", "Clients/ClusterBackup",
        [
            "ApusArguments", "ApusClient", "ApusMetadata", "ApusObjectStorage", "ApusPrimitives",
            "ApusRecordFormat", "ApusS3", "ApusWireProtocol",
        ]),

    module(
        "ApusGroupsAndTransactions", "Broker/GroupsAndTransactions",
        ["ApusMetadata", "ApusPatterns", "ApusPrimitives", "ApusWireProtocol"]),
    module(
        "ApusRequests", "Broker/Requests",
        [
            "ApusAudit", "ApusConnections", "ApusCoordination", "ApusGroupsAndTransactions",
            "ApusHTTP",
            "ApusHealing", "ApusLogEngine", "ApusMetadata", "ApusNetworking", "ApusPatterns",
            "ApusPrimitives", "ApusRecordFormat", "ApusReplication", "ApusSecurity", "ApusSettings",
            "ApusWireProtocol",
        ]),
    module(
        "ApusMetrics", "Broker/Metrics",
        [
            "ApusArchive", "ApusCoordination", "ApusGroupsAndTransactions", "ApusHTTP",
            "ApusLogEngine", "ApusMetadata", "ApusNetworking", "ApusPrimitives", "ApusRecordFormat",
            "ApusReplication", "ApusRequests", "ApusSettings", "ApusWireProtocol",
        ]),
    cModule("CApusConsolePage", "Broker/CConsolePage"),
    module(
        "ApusConsole", "Broker/Console",
        [
            "ApusHTTP", "ApusHealth", "ApusJSONText", "ApusKeyPlacement", "ApusNetworking",
            "ApusPrimitives", "ApusRecordFormat", "ApusSecurity", "ApusWireProtocol",
            "CApusConsolePage",
        ], exclude: ["Page"]),
    module(
        "ApusClusterArchive", "Broker/ClusterArchive",
        [
            "ApusArchive", "ApusMetadata", "ApusNetworking", "ApusObjectStorage", "ApusPrimitives",
            "ApusRecordFormat", "ApusSettings", "ApusWireProtocol",
        ]),
    module(
        "ApusStandby", "Broker/Standby",
        [
            "ApusClient", "ApusLogEngine", "ApusMetadata", "ApusNetworking", "ApusPrimitives",
            "ApusRecordFormat", "ApusReplication", "ApusSettings", "ApusWireProtocol",
        ]),
    module(
        "ApusServer", "Broker/Server",
        [
            "ApusAudit", "ApusClusterArchive", "ApusConnections", "ApusConsole", "ApusCoordination",
            "ApusHTTP",
            "ApusHealing", "ApusLogEngine", "ApusMetadata", "ApusMetrics", "ApusNetworking",
            "ApusObjectStorage", "ApusPrimitives", "ApusRecordFormat", "ApusReplication",
            "ApusRequests", "ApusS3", "ApusSecurity", "ApusSettings", "ApusStandby",
            "ApusWireProtocol", "ApusZooKeeper", "LogCore",
        ]),
    module(
        "ApusDaemon", "Broker/Daemon",
        [
            "ApusArguments", "ApusCoordination", "ApusLogEngine", "ApusMetadata", "ApusPrimitives",
            "ApusRecordFormat", "ApusReplication", "ApusRequests", "ApusSecurity", "ApusServer",
            "ApusSettings", "ApusWireProtocol", "LogCore",
        ]),

    module(
        "ApusEvents", "Events/Events",
        ["ApusCodecs", "ApusJSONText", "ApusPrimitives", "ApusRecordFormat", "LogCore"]),
    module(
        "ApusCatalogs", "Events/Catalogs",
        ["ApusCodecs", "ApusEvents", "ApusJSONText", "ApusPrimitives", "ApusRevisions", "LogCore"]),
    module(
        "ApusEventsState", "Events/EventsState",
        ["ApusEvents", "ApusPrimitives", "ApusRecordFormat", "LogCore"]),
    module(
        "ApusEventsClient", "Events/EventsClient",
        [
            "ApusClient", "ApusEvents", "ApusPrimitives", "ApusRecordFormat", "ApusWireProtocol",
            "LogCore",
        ]),
    module(
        "ApusEventsNode", "Events/EventsNode",
        [
            "ApusAdministration", "ApusClient", "ApusEvents", "ApusEventsClient", "ApusMetrics",
            "ApusPrimitives", "ApusServer",
        ]),

    cModule("CApusJSONMembers", "Query/CJSONMembers"),
    module(
        "ApusSQL", "Query/SQL",
        [
            "ApusJSONText", "ApusPatterns", "ApusPrimitives", "ApusRevisions", "ApusTime",
            "CApusJSONMembers",
        ]),
    module(
        "ApusEventsSQL", "Query/EventsSQL",
        [
            "ApusCatalogs", "ApusCodecs", "ApusEvents", "ApusJSONText", "ApusPrimitives",
            "ApusRecordFormat", "ApusRevisions", "ApusSQL", "LogCore",
        ]),

    module("ApusSchemas", "Registry/Schemas", ["ApusJSONText", "ApusPatterns", "ApusPrimitives"]),
    module(
        "ApusSchemaClient", "Registry/SchemaClient",
        [
            "ApusClient", "ApusCodecs", "ApusHTTP", "ApusJSONText", "ApusNetworking",
            "ApusPrimitives", "ApusSchemas", "ApusSecurity",
        ]),
    module(
        "ApusSchemaFoundation", "Registry/SchemaFoundation",
        ["ApusJSONText", "ApusPrimitives", "ApusSchemaClient", "ApusSchemas"]),
    module(
        "ApusSchemaSQL", "Registry/SchemaSQL",
        [
            "ApusEventsSQL", "ApusJSONText", "ApusPrimitives", "ApusSQL", "ApusSchemaClient",
            "ApusSchemas",
        ]),

    cModule("CApusCipher", "Connect/CCipher", ["CApusPlatform"]),
    cModule("CApusPostgres", "Connect/CPostgres", ["CApusPlatform"]),
    module(
        "ApusConnectData", "Connect/ConnectData",
        ["ApusEvents", "ApusJSONText", "ApusPatterns", "ApusPrimitives", "LogCore"]),
    module(
        "ApusConnectTransforms", "Connect/ConnectTransforms",
        [
            "ApusConnectData", "ApusEvents", "ApusJSONText", "ApusPatterns", "ApusPrimitives",
            "ApusTime", "LogCore",
        ]),
    module(
        "ApusConnectFiles", "Connect/ConnectFiles",
        ["ApusConnectData", "ApusEvents", "ApusJSONText", "ApusPrimitives"]),
    module(
        "ApusConnectAvro", "Connect/ConnectAvro",
        [
            "ApusConnectData", "ApusEvents", "ApusJSONText", "ApusPatterns", "ApusPrimitives",
            "ApusSchemaClient", "ApusSchemas", "LogCore",
        ]),
    module(
        "ApusConnectPostgres", "Connect/ConnectPostgres",
        [
            "ApusConnectData", "ApusEvents", "ApusJSONText", "ApusPrimitives", "CApusPostgres",
            "LogCore",
        ]),
    module(
        "ApusConnectSinks", "Connect/ConnectSinks",
        [
            "ApusConnectData", "ApusEvents", "ApusHTTP", "ApusJSONText", "ApusNetworking",
            "ApusObjectStorage", "ApusPrimitives", "ApusRecordFormat", "ApusS3", "ApusTime",
            "LogCore",
        ]),
    module(
        "ApusConnectors", "Connect/Connectors",
        [
            "ApusCatalogs", "ApusCodecs", "ApusConnectAvro", "ApusConnectData", "ApusConnectFiles",
            "ApusConnectPostgres", "ApusConnectSinks", "ApusConnectTransforms", "ApusEvents",
            "ApusJSONText", "ApusPrimitives", "ApusRevisions", "ApusSecurity", "CApusCipher",
            "LogCore",
        ]),
    module(
        "ApusConnectSQL", "Connect/ConnectSQL",
        [
            "ApusClient", "ApusConnectData", "ApusConnectors", "ApusEventsSQL", "ApusHTTP",
            "ApusJSONText", "ApusNetworking", "ApusPrimitives", "ApusSQL", "ApusSecurity",
        ]),

    module(
        "ApusGateway", "Gateway",
        [
            "ApusAccessControl", "ApusArguments", "ApusAudit", "ApusCatalogs", "ApusClient",
            "ApusConnectData",
            "ApusConnectSQL", "ApusConnectors", "ApusEvents", "ApusEventsClient", "ApusEventsSQL",
            "ApusHTTP", "ApusJSONText", "ApusNetworking", "ApusPrimitives", "ApusRecordFormat",
            "ApusSQL", "ApusSchemaClient", "ApusSchemaSQL", "ApusSchemas", "ApusSecurity",
            "ApusWireProtocol", "LogCore",
        ]),

    program("brokerd", "brokerd", ["ApusDaemon", "ApusPrimitives"]),
    program("controllerd", "controllerd", ["ApusDaemon", "ApusPrimitives"]),
    program("gatewayd", "gatewayd", ["ApusGateway", "ApusPrimitives"]),
    program(
        "apus", "apus",
        [
            "ApusAdministration", "ApusArguments", "ApusAudit", "ApusBalancing", "ApusCatalogs",
            "ApusClient",
            "ApusClusterBackup", "ApusConnectData", "ApusConnectSQL", "ApusConnectors",
            "ApusEventsClient", "ApusEventsSQL", "ApusHTTP", "ApusHealth", "ApusJSONText",
            "ApusKeyPlacement", "ApusLogEngine", "ApusLogInspection", "ApusMetadata",
            "ApusNetworking", "ApusObjectStorage", "ApusPatterns", "ApusPrimitives",
            "ApusRecordFormat", "ApusS3", "ApusSQL", "ApusSchemaClient", "ApusSchemaSQL",
            "ApusSchemas", "ApusSecurity", "ApusSettings", "ApusTime", "ApusWireProtocol",
            "ApusZooKeeper", "CApusChildren", "CApusPlatform", "LogCore",
        ]),

    module(
        "ApusSimulation", "Development/Simulation",
        [
            "ApusArchive", "ApusClient", "ApusClusterArchive", "ApusCodecs", "ApusCoordination",
            "ApusDaemon", "ApusEvents", "ApusEventsClient", "ApusEventsState", "ApusHealth",
            "ApusLogEngine", "ApusMetadata", "ApusNetworking", "ApusObjectStorage",
            "ApusPrimitives", "ApusRecordFormat", "ApusServer", "ApusSettings", "ApusWireProtocol",
            "CApusAllocations", "LogCore",
        ]),
    tool(
        "ApusSimulate", "Development/simulate",
        [
            "ApusArchive", "ApusArguments", "ApusDaemon", "ApusGateway", "ApusHTTP", "ApusJSONText",
            "ApusLogEngine", "ApusMetadata", "ApusNetworking", "ApusObjectStorage",
            "ApusPrimitives", "ApusRecordFormat", "ApusS3", "ApusSQL", "ApusSchemas",
            "ApusSecurity", "ApusServer", "ApusSettings", "ApusSimulation", "ApusWireProtocol",
            "LogCore",
        ]),
    tool("ApusWiregen", "Development/wiregen", ["ApusArguments"]),
]

/// The folders below `Tests`. Each may also import what lies below the modules that it names.
let testTargets: [Target] = [
    .target(name: "CApusTestStart", path: "Tests/Support/CTestStart"),
    testSupport("ApusTestSupport", "Support/TestSupport", ["CApusTestStart"]),
    testSupport("ApusTestDoubles", "Support/TestDoubles", ["ApusObjectStorage"]),
    testSupport("ApusLogShapes", "Support/LogShapes", ["ApusTestDoubles", "LogCore"]),
    testSupport(
        "ApusBrokerHarness", "Support/BrokerHarness",
        ["ApusClient", "ApusServer", "ApusTestSupport"]),
    testSupport(
        "ApusConnectHarness", "Support/ConnectHarness", ["ApusConnectors", "ApusTestSupport"]),

    tests("Base/PrimitivesTests", ["ApusPrimitives"]),
    tests("Base/ArgumentsTests", ["ApusArguments"]),
    tests("Base/JSONTextTests", ["ApusJSONText"]),
    tests("Storage/RecordFormatTests", ["ApusJSONText", "ApusRecordFormat"]),
    tests("Storage/ArchiveTests", ["ApusLogShapes"]),
    tests("LogCoreTests", ["ApusJSON", "ApusLogInspection", "ApusLogShapes"]),
    tests("Network/WireProtocolTests", ["ApusWireProtocol", "ApusWiregen"], exclude: ["Golden"]),
    tests("Network/NetworkingTests", ["ApusHTTP", "CApusTLS"]),
    tests("Network/SecurityTests", ["ApusSecurity"]),
    tests("Network/S3Tests", ["ApusS3"]),
    tests("Network/ZooKeeperSimulationTests", ["ApusSimulation"]),
    tests("Cluster/HealingTests", ["ApusHealing"], exclude: ["Scenarios"]),
    tests("Cluster/BalancingTests", ["ApusBalancing"]),
    tests(
        "CoordinationTests", ["ApusCoordination", "ApusGroupsAndTransactions", "CApusAllocations"],
        exclude: ["Quorum/Golden"]),
    tests("ReplicationTests", ["ApusReplication"], exclude: ["Scenarios"]),
    tests("Broker/ConsoleTests", ["ApusConsole"]),
    tests("Broker/ClusterArchiveTests", ["ApusBrokerHarness", "apus"]),
    tests("Broker/ServerTests", ["ApusDaemon", "ApusLogShapes", "apus"]),
    tests("Broker/TieringTests", ["ApusClient", "ApusServer"]),
    tests("Clients/ClientTests", ["ApusBrokerHarness", "ApusJSON", "ApusLogShapes"]),
    tests("Clients/ClientErrorTests", ["ApusSimulation"]),
    tests("Clients/AdministrationTests", ["ApusAdministration"]),
    tests("Clients/ClusterBackupTests", ["ApusClusterBackup"]),
    tests("Registry/SchemaLanguageTests", ["ApusSchemas"]),
    tests("Registry/SchemasTests", ["ApusSchemas"]),
    tests(
        "Registry/SchemaClientTests",
        ["ApusBrokerHarness", "ApusEventsClient", "ApusGateway", "ApusSchemaFoundation", "apus"]),
    tests("Registry/GatewayHTTPTests", ["ApusBrokerHarness", "ApusGateway"]),
    tests("Registry/GatewayTests", ["ApusBrokerHarness", "ApusGateway"]),
    tests("Events/EventsTests", ["ApusEventsNode", "ApusEventsSQL", "ApusLogShapes"]),
    tests("Events/StateTests", ["ApusEventsNode", "ApusEventsState"]),
    tests("Query/SQLTests", ["ApusEventsSQL"]),
    tests("Connect/ConnectorsTests", ["ApusConnectHarness", "ApusEventsNode"]),
    tests("Connect/ConnectPluginTests", ["ApusConnectHarness"]),
    tests("ApusTests", ["ApusBrokerHarness", "ApusLogShapes", "apus"]),
    tests(
        "Development/SimulationTests", ["ApusLogInspection", "ApusSimulation"],
        exclude: ["Quorum/Scenarios"]),
    tests("Development/TidyTests", []),
]

/// Programs outside `Sources`.
let others: [Target] = [
    .target(
        name: "ApusBenchmarkSuite",
        dependencies: [
            "ApusArguments", "ApusDaemon", "ApusEventsClient", "CApusEpoll", "CApusTLS",
        ],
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
    .systemLibrary(name: "CApusEpoll", path: "Benchmarks/CEpoll"),
    // What the interop suite runs as a user's program, so it sees only the public API.
    .executableTarget(
        name: "ApusClientWorker", dependencies: ["ApusClient"], path: "Tests/Support/ClientWorker",
        packageAccess: false, swiftSettings: settings),
    // An example of a package that would build the server again, for scripts/revenue-kills.
    .executableTarget(
        name: "ApusRevenue", dependencies: ["ApusEventsNode"],
        path: "Examples/Nodes/Sources/Revenue", packageAccess: false, swiftSettings: settings),
    // Likewise, for the trials of replicated state on real processes.
    .executableTarget(
        name: "ApusCompareAndSet", dependencies: ["ApusEventsNode", "ApusEventsState"],
        path: "Examples/Nodes/Sources/CompareAndSet", packageAccess: false,
        swiftSettings: [.swiftLanguageMode(.v6)]),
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
        .library(name: "ApusEventsState", targets: ["ApusEventsState"]),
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
