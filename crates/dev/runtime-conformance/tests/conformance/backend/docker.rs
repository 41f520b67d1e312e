//! The Docker Engine of this machine.

use std::sync::Arc;

use barque_image::ImageRecipe;
use barque_runtime::Runtime;
use barque_runtime_docker::{DockerConfig, DockerRuntime};

use super::{Absent, Backend, IMAGE, Kind, tool};

pub(crate) struct Docker {
    config: DockerConfig,
    _logs: tempfile::TempDir,
}

impl Docker {
    pub(crate) async fn prepare() -> Result<Self, Absent> {
        let logs = tempfile::tempdir().map_err(|error| Absent::new("docker", error.to_string()))?;
        let owner = format!("conformance-{}", std::process::id());
        let config = DockerConfig {
            owner,
            log_dir: logs.path().to_owned(),
            image_dir: logs.path().join("images"),
            ..DockerConfig::default()
        };
        DockerRuntime::probe(&config).await.map_err(|reason| Absent::new("docker", reason.to_string()))?;
        let recipe = tool::recipe()?;
        let runtime = DockerRuntime::connect(config.clone()).await;
        let runtime = runtime.map_err(|error| Absent::new("docker", error.to_string()))?;
        let tar = rootfs(&recipe).map_err(|error| Absent::new("docker", error.to_string()))?;
        let imported = runtime.import_image(IMAGE, tar.into(), &changes(&recipe)).await;
        imported.map_err(|error| Absent::new("docker", error.to_string()))?;
        Ok(Self { config, _logs: logs })
    }
}

#[async_trait::async_trait]
impl Backend for Docker {
    fn kind(&self) -> Kind {
        Kind::Docker
    }

    async fn open(&self, machine: &str) -> Result<Arc<dyn Runtime>, String> {
        // An owner of its own: who shares the Engine sees nothing of it.
        let owner = format!("{}-{machine}", self.config.owner);
        let config = DockerConfig { owner, ..self.config.clone() };
        let runtime = DockerRuntime::connect(config).await.map_err(|error| error.to_string())?;
        Ok(Arc::new(runtime))
    }

    async fn clear(&self) {
        if let Ok(runtime) = DockerRuntime::connect(self.config.clone()).await
            && let Err(error) = runtime.remove_image(IMAGE).await
        {
            println!("the image of the suite stays behind: {error}");
        }
    }
}

fn rootfs(recipe: &ImageRecipe) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for file in &recipe.files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(file.mode);
        header.set_size(file.contents.len() as u64);
        archive.append_data(&mut header, &file.path, file.contents.as_slice())?;
    }
    archive.into_inner()
}

fn changes(recipe: &ImageRecipe) -> Vec<String> {
    let list = |words: &[String]| serde_json::to_string(words).expect("strings are JSON");
    let mut changes = vec![
        format!("ENTRYPOINT {}", list(&recipe.entry_point)),
        format!("CMD {}", list(&recipe.command)),
        format!("WORKDIR {}", recipe.working_directory),
    ];
    changes.extend(recipe.environment.iter().map(|(name, value)| format!("ENV {name}={value}")));
    changes
}
