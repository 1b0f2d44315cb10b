// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Examples",
    platforms: [.macOS(.v15)],
    dependencies: [.package(name: "apus", path: "..")],
    targets: [
        .executableTarget(
            name: "Orders", dependencies: [.product(name: "LogCore", package: "apus")]),
        .executableTarget(name: "Bank", dependencies: [.product(name: "LogCore", package: "apus")]),
        .executableTarget(
            name: "Shop",
            dependencies: [
                "Server", "Client", "Networking", "Primitives", "Simulation", "Benchmarks",
                .product(name: "LogCore", package: "apus"),
            ]),
        .executableTarget(
            name: "Receipts",
            dependencies: [
                .product(name: "LogCore", package: "apus"),
                .product(name: "ApusJSON", package: "apus"),
            ]),
        .executableTarget(
            name: "Invoicing",
            dependencies: [
                .product(name: "ApusClient", package: "apus"),
                .product(name: "ApusJSON", package: "apus"),
            ]),
        .executableTarget(
            name: "Events",
            dependencies: [
                .product(name: "ApusEvents", package: "apus"),
                .product(name: "ApusJSON", package: "apus"),
            ]),
        .executableTarget(
            name: "Mailer", dependencies: [.product(name: "ApusClient", package: "apus")]),
        .executableTarget(
            name: "Evolution", dependencies: [.product(name: "ApusSchemaClient", package: "apus")]),
        .executableTarget(
            name: "Questions", dependencies: [.product(name: "ApusEventsSQL", package: "apus")]),
        .executableTarget(
            name: "Connecting", dependencies: [.product(name: "ApusConnectors", package: "apus")]),
        .executableTarget(
            name: "Seats", dependencies: [.product(name: "ApusEventsState", package: "apus")]),
        // A package of its own, to be copied. It is named here so that the tests compile it.
        .executableTarget(
            name: "Starter", dependencies: [.product(name: "ApusEvents", package: "apus")],
            path: "Starter/Sources/Starter"),
        // Not in Sources, whose programs the tests run to their end.
        .executableTarget(
            name: "Follower", dependencies: [.product(name: "LogCore", package: "apus")],
            path: "Follower"),
        .target(name: "Server", dependencies: [.product(name: "LogCore", package: "apus")]),
        .target(name: "Client", dependencies: [.product(name: "LogCore", package: "apus")]),
        .target(name: "Networking", dependencies: [.product(name: "LogCore", package: "apus")]),
        .target(name: "Primitives", dependencies: [.product(name: "LogCore", package: "apus")]),
        .target(name: "Simulation", dependencies: [.product(name: "LogCore", package: "apus")]),
        .target(name: "Benchmarks", dependencies: [.product(name: "LogCore", package: "apus")]),
    ]
)
