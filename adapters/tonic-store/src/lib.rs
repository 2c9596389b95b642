//! An example: all that puts a store on tonic into the laboratory. `store` is the service itself.

mod proto;
mod store;

use proto::store_client::StoreClient;
use proto::store_server::StoreServer;
use proto::{KeyQuery, KeySuffix};
use sim_tokio::{ServiceNode, ServiceResult, TokioService};
use store::FileStore;
use tonic::transport::{Channel, Endpoint, Server};

/// The store with two servers, for the tests and the command line.
pub fn service() -> TokioService<StoreClient<Channel>> {
    fn client(host: &String) -> ServiceResult<StoreClient<Channel>> {
        let endpoint = Endpoint::from_shared(format!("http://{host}:50051"))?;
        Ok(StoreClient::new(endpoint.connect_lazy()))
    }
    async fn serve(node: ServiceNode) -> ServiceResult {
        let servers = node.hosts().iter().map(client).collect::<Result<_, _>>()?;
        let store = FileStore::open(node.index(), servers, node.has_bug("blind-retry")).await?;
        Ok(Server::builder().serve("0.0.0.0:50051".parse()?, StoreServer::new(store)).await?)
    }
    TokioService::new("tonic-store", serve, async |hosts| client(&hosts[0]))
        .servers(2)
        .get(async |mut client, key| Ok(client.get(KeyQuery { key }).await?.into_inner().value))
        .append(async |mut client, key, value| {
            client.append(KeySuffix { key, value }).await?;
            Ok(())
        })
        .bug("blind-retry", "A server forwards an append again, although it may have succeeded.")
}
