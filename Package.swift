// swift-tools-version: 6.2
import PackageDescription

/// One set of rules for every target: Swift 6, every unsafe use marked, no warning left standing.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .strictMemorySafety(),
    .treatAllWarnings(as: .error),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
]

/// A module of the folder `Sources/<folder>`. SwiftPM refuses two targets of one name among all
/// packages of a program, so each name but LogCore's begins with "Apus": a program that embeds the
/// log may have a target `Server` or `Client` of its own.
func module(_ folder: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target
{
    .target(
        name: "Apus\(folder)", dependencies: dependencies, path: "Sources/\(folder)",
        exclude: ["README.md"] + exclude, swiftSettings: settings)
}

func executable(
    _ name: String, _ dependencies: [Target.Dependency], path: String? = nil,
    exclude: [String] = []
) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, path: path, exclude: ["README.md"] + exclude,
        swiftSettings: settings)
}

func tests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["ApusTestSupport"], exclude: exclude,
        swiftSettings: settings)
}

let package = Package(
    name: "apus",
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
        .executable(name: "brokerd", targets: ["brokerd"]),
        .executable(name: "controllerd", targets: ["controllerd"]),
        .executable(name: "gatewayd", targets: ["gatewayd"]),
        .executable(name: "apus", targets: ["apus"]),
        .executable(name: "wiregen", targets: ["ApusWiregen"]),
        .executable(name: "simulate", targets: ["ApusSimulate"]),
    ],
    targets: [
        .target(name: "CApusPlatform", path: "Sources/CPlatform"),
        .target(name: "CApusTLS", path: "Sources/CTLS"),
        .target(name: "CApusOldGlibc", path: "Sources/COldGlibc"),
        .systemLibrary(
            name: "CApusZstd", path: "Sources/CZstd", pkgConfig: "libzstd",
            providers: [.apt(["libzstd-dev"])]),
        .systemLibrary(
            name: "CApusLZ4", path: "Sources/CLZ4", pkgConfig: "liblz4",
            providers: [.apt(["liblz4-dev"])]),

        module("Primitives", ["CApusPlatform"]),
        module("RecordFormat", ["ApusPrimitives", "CApusZstd", "CApusLZ4"]),
        module("Codecs", ["ApusPrimitives"]),
        module("JSON", ["ApusCodecs"]),
        module("JSONText", ["ApusPrimitives"]),
        module("Patterns", []),
        module("Schemas", ["ApusJSONText", "ApusPatterns", "ApusPrimitives"]),
        module("LogEngine", ["ApusRecordFormat", "ApusPrimitives"]),
        module("ObjectStorage", ["ApusPrimitives"]),
        module("Archive", ["ApusLogEngine", "ApusObjectStorage"]),
        module("LogInspection", ["ApusLogEngine"]),
        .target(
            name: "LogCore",
            dependencies: [
                "ApusArchive", "ApusObjectStorage", "ApusLogEngine", "ApusCodecs",
                "ApusRecordFormat", "ApusPrimitives",
            ],
            exclude: ["README.md"], swiftSettings: settings),
        module("WireProtocol", ["ApusPrimitives"], exclude: ["Definitions"]),
        module("Balancing", ["ApusPrimitives"]),
        module("Networking", ["ApusPrimitives", "CApusPlatform", "CApusTLS"]),
        module("AccessControl", ["ApusWireProtocol", "ApusPrimitives"]),
        module("Security", ["ApusJSONText", "ApusPrimitives", "CApusTLS"]),
        module("S3", ["ApusObjectStorage", "ApusNetworking", "ApusSecurity", "ApusJSONText"]),
        module("Requesting", ["ApusWireProtocol", "ApusSecurity", "ApusPrimitives"]),
        module("Health", ["ApusWireProtocol", "ApusPrimitives"]),
        .target(name: "CApusConsolePage", path: "Sources/CConsolePage"),
        module(
            "Console",
            [
                "ApusWireProtocol", "ApusRecordFormat", "ApusNetworking", "ApusSecurity",
                "ApusPrimitives", "ApusHealth", "CApusConsolePage",
            ], exclude: ["Page"]),

        // The server's libraries. Each may also import what lies below those that it names.
        module("Metadata", ["ApusAccessControl", "ApusWireProtocol", "ApusRecordFormat"]),
        module("Peers", ["ApusRequesting", "ApusNetworking"]),
        module("ZooKeeper", ["ApusNetworking", "ApusSecurity"]),
        module("Settings", ["ApusMetadata", "ApusNetworking", "ApusSecurity"]),
        module("CoordinatorShards", ["ApusMetadata", "ApusPatterns"]),
        module("Coordination", ["ApusBalancing", "ApusMetadata", "ApusPeers", "ApusLogEngine"]),
        module("Replication", ["ApusMetadata", "ApusPeers", "ApusSettings", "ApusArchive"]),
        module("Requests", ["ApusCoordination", "ApusReplication", "ApusCoordinatorShards"]),
        module("Metrics", ["ApusRequests"]),
        module("Keeper", ["ApusArchive", "ApusSettings"]),
        module(
            "Server",
            ["ApusMetrics", "ApusKeeper", "ApusConsole", "ApusZooKeeper", "ApusS3", "LogCore"]),

        .target(name: "CApusAllocations", path: "Sources/CAllocations"),
        module(
            "Simulation",
            [
                "ApusServer", "ApusCoordination", "LogCore", "ApusNetworking", "ApusWireProtocol",
                "ApusRecordFormat", "ApusPrimitives", "CApusAllocations", "ApusClient",
            ]),

        module(
            "Client",
            [
                "ApusWireProtocol", "ApusNetworking", "ApusSecurity", "ApusRecordFormat",
                "ApusCodecs", "ApusPrimitives", "ApusHealth", "ApusRequesting",
            ]),

        module("Gateway", ["ApusClient", "ApusSchemas", "ApusJSONText", "ApusAccessControl"]),
        module("SchemaClient", ["ApusClient", "ApusSchemas"]),
        module("SchemaFoundation", ["ApusSchemaClient"]),

        module("Events", ["LogCore"]),
        module("EventsClient", ["ApusEvents", "ApusClient"]),
        module("EventsNode", ["ApusEventsClient", "ApusServer"]),

        executable("brokerd", ["ApusServer", "CApusOldGlibc"]),
        executable("controllerd", ["ApusServer", "CApusOldGlibc"]),
        executable("gatewayd", ["ApusGateway", "CApusOldGlibc"]),
        executable("ApusWiregen", [], path: "Sources/wiregen"),
        executable(
            "apus",
            [
                "ApusClient", "ApusSecurity", "ApusLogInspection", "ApusWireProtocol",
                "ApusRecordFormat", "ApusZooKeeper", "ApusSchemaClient", "ApusS3",
                "ApusBalancing", "ApusHealth", "ApusSettings", "ApusPrimitives", "CApusOldGlibc",
            ]),
        executable(
            "ApusSimulate",
            [
                "ApusSimulation", "ApusServer", "LogCore", "ApusNetworking", "ApusWireProtocol",
                "ApusSecurity", "ApusRecordFormat", "ApusS3",
                "ApusPrimitives", "ApusSchemas", "ApusGateway",
            ], path: "Sources/simulate"),
        executable(
            "ApusBenchmarks",
            [
                "ApusServer", "LogCore", "ApusNetworking", "ApusWireProtocol", "ApusRecordFormat",
                "ApusPrimitives",
                "CApusPlatform", "CApusTLS", "ApusEventsClient",
            ],
            path: "Benchmarks", exclude: ["RESULTS.md", "KAFKA.md", "quix_count.py"]),

        .target(name: "ApusTestSupport", path: "Tests/TestSupport", swiftSettings: settings),
        tests("PrimitivesTests", ["ApusPrimitives"]),
        tests(
            "SchemaLanguageTests",
            ["ApusSchemas", "ApusPatterns", "ApusJSONText", "ApusPrimitives"]),
        tests("SchemasTests", ["ApusSchemas", "ApusJSONText", "ApusPrimitives"]),
        tests("JSONTextTests", ["ApusJSONText", "ApusPrimitives"]),
        tests("RecordFormatTests", ["ApusJSONText", "ApusRecordFormat", "ApusPrimitives"]),
        tests(
            "WireProtocolTests", ["ApusWireProtocol", "ApusWiregen", "ApusPrimitives"],
            exclude: ["Golden"]),
        .target(
            name: "ApusLogShapes", dependencies: ["LogCore", "ApusRecordFormat", "ApusPrimitives"],
            path: "Tests/LogShapes", swiftSettings: settings),
        tests(
            "LogCoreTests",
            [
                "ApusLogShapes", "LogCore", "ApusLogInspection", "ApusJSON", "ApusRecordFormat",
                "ApusPrimitives",
            ]),
        tests("ArchiveTests", ["ApusLogShapes", "ApusArchive", "LogCore"]),
        tests("BalancingTests", ["ApusBalancing", "ApusPrimitives"]),
        tests("NetworkingTests", ["ApusNetworking", "ApusPrimitives", "CApusTLS"]),
        tests("S3Tests", ["ApusS3"]),
        tests("SecurityTests", ["ApusSecurity", "ApusPrimitives"]),
        tests(
            "ConsoleTests",
            [
                "ApusConsole", "ApusWireProtocol", "ApusRecordFormat", "ApusNetworking",
                "ApusSecurity", "ApusPrimitives", "ApusHealth",
            ]),
        tests("ReplicationTests", ["ApusReplication", "ApusPrimitives"]),
        tests(
            "CoordinationTests",
            [
                "ApusCoordination", "ApusCoordinatorShards", "ApusWireProtocol", "ApusRecordFormat",
                "ApusPrimitives", "CApusAllocations",
            ],
            exclude: ["Quorum/Golden"]),
        tests(
            "ServerTests",
            [
                "apus", "ApusServer", "ApusCoordination", "LogCore", "ApusWireProtocol",
                "ApusNetworking", "ApusSecurity", "ApusRecordFormat", "ApusPrimitives",
                "ApusClient", "ApusLogShapes",
            ]),
        tests(
            "SimulationTests",
            [
                "ApusSimulate", "ApusSimulation", "ApusCoordination", "ApusWireProtocol",
                "ApusNetworking", "LogCore", "ApusLogInspection", "ApusRecordFormat",
                "ApusPrimitives",
            ],
            exclude: ["Quorum/Scenarios"]),
        .target(
            name: "ApusBrokerHarness",
            dependencies: [
                "ApusServer", "ApusClient", "ApusWireProtocol", "ApusNetworking", "ApusPrimitives",
                "ApusTestSupport",
            ],
            path: "Tests/BrokerHarness", swiftSettings: settings),
        tests(
            "ClientTests",
            [
                "ApusBrokerHarness", "ApusClient", "ApusJSON", "ApusWireProtocol",
                "ApusNetworking", "ApusRecordFormat", "ApusPrimitives",
                "ApusLogShapes", "LogCore", "ApusPeers", "ApusSecurity",
            ]
        ),
        tests(
            "ClientErrorTests",
            [
                "ApusClient", "ApusSimulation", "ApusWireProtocol", "ApusNetworking",
                "ApusSecurity", "ApusRecordFormat", "ApusPrimitives",
            ]),
        tests(
            "ApusTests",
            [
                "apus", "ApusBrokerHarness", "ApusClient", "ApusSecurity", "ApusWireProtocol",
                "LogCore", "ApusLogShapes",
                "ApusRecordFormat", "ApusPrimitives",
            ]),
        tests("ZooKeeperSimulationTests", ["ApusZooKeeper", "ApusSimulation"]),
        tests("KeeperTests", ["ApusKeeper", "apus", "ApusBrokerHarness"]),
        tests("TieringTests", ["ApusServer", "ApusClient"]),
        tests("GatewayHTTPTests", ["ApusGateway", "ApusBrokerHarness"]),
        tests("GatewayTests", ["ApusGateway", "ApusBrokerHarness"]),
        tests(
            "SchemaClientTests",
            [
                "apus", "ApusSchemaFoundation", "ApusEventsClient", "ApusGateway",
                "ApusBrokerHarness",
            ]),
        tests("EventsTests", ["ApusEventsNode", "ApusLogShapes"]),
        tests("TidyTests", []),
        // What the interop suite runs as a user's program, so it sees only the public API.
        .executableTarget(
            name: "ApusClientWorker", dependencies: ["ApusClient"], path: "Tests/ClientWorker",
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
)

// APUS_WITHOUT names targets and products to leave out, so that the scripts' builds compile only what they run.
if let names = Context.environment["APUS_WITHOUT"]?.split(separator: ",").map(String.init) {
    package.targets.removeAll { names.contains($0.name) }
    package.products.removeAll { names.contains($0.name) }
}

// SwiftPM builds every test target before it runs one test. APUS_TESTS names the only ones to build.
if let names = Context.environment["APUS_TESTS"]?.split(separator: ",").map(String.init) {
    package.targets.removeAll { $0.isTest && !names.contains($0.name) }
}

// APUS_ONLY names the only targets and products to build. The caller supplies the modules that they import.
if let names = Context.environment["APUS_ONLY"]?.split(separator: ",").map(String.init) {
    package.products.removeAll { !names.contains($0.name) }
    package.targets.removeAll { !names.contains($0.name) }
    for target in package.targets {
        target.dependencies.removeAll {
            if case .byNameItem(let name, _) = $0 { !names.contains(name) } else { false }
        }
    }
}
