import ApusServer
import LogCore
import Testing

/// The code under test: it reads orders, and appends an invoice for each.
func invoice(_ orders: ReplicatedPartition, to invoices: ReplicatedPartition) async throws {
    for try await order in orders.follow(from: .earliest) {
        try await invoices.append("invoiced", key: order.key)
    }
}

@Test func anOrderIsInvoiced() async throws {
    let broker = try await Node.temporary()
    try await broker.createTopic("orders")
    try await broker.createTopic("invoices")
    let orders = try await broker.partition(0, of: "orders")
    let invoices = try await broker.partition(0, of: "invoices")
    let billing = Task { try await invoice(orders, to: invoices) }

    try await orders.append("created", key: "order-17")
    let first = try await invoices.follow(from: .earliest).first { _ in true }
    #expect(first?.key == "order-17")

    billing.cancel()
    await broker.stop()
}

@Test func aClusterOutlivesOneNode() async throws {
    let cluster = try await TemporaryCluster.start(nodes: 3)
    await cluster.nodes[0].stop()
    #expect(cluster.bootstrapServers.split(separator: ",").count == 2)
    try await cluster.nodes[1].createTopic("returns", replicationFactor: 2)

    try await cluster.restart(cluster.nodes[0])
    let returns = try await cluster.nodes[0].partition(0, of: "returns")
    #expect(!returns.inSyncReplicas.isEmpty)
    await cluster.stop()
}
