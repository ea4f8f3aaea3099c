//! Stores a file with the name and the text of its argument.

use daos_object_store::DaosStore;
use object_store::ObjectStoreExt;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let name = std::env::args().nth(1).ok_or("a name is needed")?;
    DaosStore::open("dev", "dev")?.put(&name.as_str().into(), name.into()).await?;
    Ok(())
}
