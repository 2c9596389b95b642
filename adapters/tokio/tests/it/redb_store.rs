//! A store on axum and redb, with a client on reqwest. Only `service` knows of the test.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::{Router, routing::get};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, TableError};
use sim_tokio::{ServiceResult, TokioService};
use std::sync::Arc;

const VALUES: TableDefinition<&str, &str> = TableDefinition::new("values");

struct Store {
    database: Database,
    durability: Durability,
}

impl Store {
    /// A crash while redb creates its file would leave one that it cannot open.
    fn open(durability: Durability) -> ServiceResult<Store> {
        if !std::fs::exists("store.redb")? {
            std::fs::File::create("draft.redb")?;
            drop(Database::create("draft.redb")?);
            std::fs::rename("draft.redb", "store.redb")?;
        }
        std::fs::File::open(".")?.sync_all()?;
        Ok(Store { database: Database::open("store.redb")?, durability })
    }

    fn read(&self, key: &str) -> ServiceResult<String> {
        match self.database.begin_read()?.open_table(VALUES) {
            Err(TableError::TableDoesNotExist(_)) => Ok(String::new()),
            table => Ok(table?.get(key)?.map(|it| it.value().into()).unwrap_or_default()),
        }
    }

    fn write(&self, key: &str, value: &str) -> ServiceResult<String> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_durability(self.durability)?;
        transaction.open_table(VALUES)?.insert(key, value)?;
        transaction.commit()?;
        Ok(String::new())
    }
}

/// redb refuses all calls after an error of the disk, so the server starts again.
async fn blocking(
    work: impl FnOnce() -> ServiceResult<String> + Send + 'static,
) -> Result<String, StatusCode> {
    let work = || work().unwrap_or_else(|why| panic!("the database has failed: {why}"));
    tokio::task::spawn_blocking(work).await.or(Err(StatusCode::INTERNAL_SERVER_ERROR))
}

async fn serve(durability: Durability) -> ServiceResult {
    type Key = Path<String>;
    let read = |State(store): State<Arc<Store>>, Path(key): Key| blocking(move || store.read(&key));
    let write = |State(store): State<Arc<Store>>, Path(key): Key, value: String| {
        blocking(move || store.write(&key, &value))
    };
    let store = Arc::new(Store::open(durability)?);
    let routes = Router::new().route("/{key}", get(read).put(write)).with_state(store);
    Ok(axum::serve(tokio::net::TcpListener::bind("0.0.0.0:80").await?, routes).await?)
}

fn service(durability: Durability) -> TokioService<reqwest::Client> {
    let connect = async |_| Ok(reqwest::Client::builder().no_proxy().build()?);
    TokioService::new("store", move |_| serve(durability), connect)
        .get(async |client, key| {
            let reply = client.get(format!("http://s1/{key}")).send().await?;
            Ok(Some(reply.error_for_status()?.text().await?).filter(|it| !it.is_empty()))
        })
        .put(async |client, key, value| {
            let reply = client.put(format!("http://s1/{key}")).body(value).send().await?;
            Ok(reply.error_for_status().map(drop)?)
        })
        .rate(30)
}

#[test]
fn the_store_is_linearizable() {
    service(Durability::Immediate).test(5);
}

#[test]
#[should_panic(expected = "linearizability")]
fn a_store_without_syncs_loses_writes() {
    service(Durability::None).without_replay().test(20);
}
